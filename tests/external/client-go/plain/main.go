// go-redis with one address: tests/system/forward/libraries.rs describes what it does.
package main

import (
	"context"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	protocol, err := strconv.Atoi(os.Getenv("PROTOCOL"))
	if err != nil {
		log.Fatal(err)
	}
	// One connection, because the pool would replace a closed one without an error.
	client := redis.NewClient(&redis.Options{
		Addr:        "127.0.0.1:" + os.Getenv("PORT"),
		Password:    os.Getenv("PASSWORD"),
		Protocol:    protocol,
		DB:          3,
		MaxRetries:  -1,
		ReadTimeout: time.Minute,
	}).Conn()
	ctx, key := context.Background(), os.Getenv("KEY")
	for count := int64(1); ; count += 2 {
		first := client.Incr(ctx, key)
		transaction := client.TxPipeline()
		second := transaction.Incr(ctx, key)
		if _, err := transaction.Exec(ctx); err != nil || first.Val() != count || second.Val() != count+1 {
			log.Fatalln(count, first, second, err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}
