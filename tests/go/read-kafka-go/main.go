// Command read-kafka-go prints the offset and the key of each message that kafka-go delivers from partition 0.
//
// Usage: read-kafka-go BOOTSTRAP TOPIC read_committed|read_uncommitted LAST_OFFSET
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/segmentio/kafka-go"
)

func main() {
	if len(os.Args) != 5 {
		log.Fatal("usage: read-kafka-go BOOTSTRAP TOPIC ISOLATION_LEVEL LAST_OFFSET")
	}
	last, err := strconv.ParseInt(os.Args[4], 10, 64)
	if err != nil {
		log.Fatal(err)
	}
	config := kafka.ReaderConfig{Brokers: []string{os.Args[1]}, Topic: os.Args[2]}
	if os.Args[3] == "read_committed" {
		config.IsolationLevel = kafka.ReadCommitted
	}
	reader := kafka.NewReader(config)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for {
		message, err := reader.ReadMessage(ctx)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%d %s\n", message.Offset, message.Key)
		if message.Offset >= last {
			return
		}
	}
}
