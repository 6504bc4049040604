// valkey-go with its default settings, which enable tracking. It increments "writes" in an endless loop, and copies
// "source" from its client-side cache to "cached". It exits at the first error or wrong count.
package main

import (
	"context"
	"log"
	"os"
	"time"

	"github.com/valkey-io/valkey-go"
)

func main() {
	client, err := valkey.NewClient(valkey.ClientOption{InitAddress: []string{"127.0.0.1:" + os.Getenv("PORT")}})
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	for count := int64(1); ; count++ {
		found, err := client.Do(ctx, client.B().Incr().Key("writes").Build()).AsInt64()
		if err != nil || found != count {
			log.Fatalln(count, found, err)
		}
		reply := client.DoCache(ctx, client.B().Get().Key("source").Cache(), time.Hour)
		value, err := reply.ToString()
		if err == nil && reply.IsCacheHit() {
			err = client.Do(ctx, client.B().Set().Key("cached").Value(value).Build()).Error()
		}
		if err != nil {
			log.Fatal(err)
		}
		time.Sleep(5 * time.Millisecond)
	}
}
