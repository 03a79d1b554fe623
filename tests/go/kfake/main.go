// Command kfake runs the in-memory broker of franz-go on 127.0.0.1 until it is stopped.
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/twmb/franz-go/pkg/kfake"
)

func main() {
	port := flag.Int("port", 0, "the port to listen on; 0 for any")
	flag.Parse()

	cluster, err := kfake.NewCluster(kfake.Ports(*port))
	if err != nil {
		log.Fatalf("cannot start the broker: %v", err)
	}
	defer cluster.Close()
	log.Printf("listening on %s", cluster.ListenAddrs()[0])

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	<-ctx.Done()
}
