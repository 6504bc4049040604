// go-redis with its default settings, in requests that take long. The argument names the workload.
// tests/support/applications.rs describes the output.
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	entries = 200_000
	writes  = 20_000
	// It differs from the pause of busy.py, so that the requests of the two programs overlap in varying ways.
	pause = 80 * time.Millisecond
)

var (
	ctx    = context.Background()
	source = rand.Text()
	client = redis.NewClient(&redis.Options{
		Addr:     os.Getenv("HOST") + ":" + os.Getenv("PORT"),
		Password: os.Getenv("PASSWORD"),
	})
)

// A request returns its result minus the expected one: negative if it was lost, and positive if some of it ran twice.
type request func(key string) (int, error)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func largeReply() request {
	for range entries / 1000 {
		must(client.RPush(ctx, source, slices.Repeat([]string{strings.Repeat("x", 100)}, 1000)).Err())
	}
	return func(key string) (int, error) {
		if err := client.Copy(ctx, source, key, 0, false).Err(); err != nil {
			return 0, err
		}
		transaction := client.TxPipeline()
		list := transaction.LRange(ctx, key, 0, -1)
		transaction.Del(ctx, key)
		_, err := transaction.Exec(ctx)
		return len(list.Val()) - entries, err
	}
}

func longPipeline() request {
	must(client.Set(ctx, source, strings.Repeat("x", 1000), 0).Err())
	return func(key string) (int, error) {
		pipeline := client.Pipeline()
		var last *redis.IntCmd
		for range writes {
			pipeline.Get(ctx, source)
			last = pipeline.Incr(ctx, key)
		}
		_, err := pipeline.Exec(ctx)
		return int(last.Val()) - writes, err
	}
}

// Like Lettuce, it sends each command of the transaction separately. That works because the pool has one connection.
func slowTransaction() request {
	return func(key string) (int, error) {
		err := errors.Join(client.Do(ctx, "MULTI").Err(), client.Do(ctx, "INCR", key).Err())
		time.Sleep(150 * time.Millisecond)
		err = errors.Join(err, client.Do(ctx, "INCR", key).Err(), client.Do(ctx, "EXEC").Err())
		count, readErr := client.Get(ctx, key).Int()
		return count - 2, errors.Join(err, readErr)
	}
}

func main() {
	stopped, cancel := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer cancel()
	send := map[string]func() request{
		"large-reply": largeReply, "long-pipeline": longPipeline, "slow-transaction": slowTransaction,
	}[os.Args[1]]()
	report := map[string]uint32{"done": 0, "lost": 0, "twice": 0, "errors": 0, "warnings": 0}
	for number := 0; stopped.Err() == nil; number++ {
		difference, err := send(fmt.Sprint(source, ":", number))
		switch {
		case err != nil:
			report["errors"]++
			log.Println("errors:", err)
		case difference < 0:
			report["lost"]++
			log.Printf("lost: %d, with %d too few", number, -difference)
		case difference > 0:
			report["twice"]++
			log.Printf("twice: %d, with %d too many", number, difference)
			fallthrough
		default:
			report["done"]++
			fmt.Fprintln(os.Stderr, "done", report["done"])
		}
		time.Sleep(pause)
	}
	// The requests are sequential, so each connection after the first replaces a closed one.
	report["disconnects"] = client.PoolStats().Misses - 1
	must(json.NewEncoder(os.Stdout).Encode(report))
}
