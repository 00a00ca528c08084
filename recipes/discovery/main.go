// Service discovery: each instance of a service announces its address, and others always know which instances there are.
//
//	go run ./recipes/discovery register shop 10.0.0.7:80
//	go run ./recipes/discovery find shop                     # a line with all addresses, and another after each change
//
// An instance is an ephemeral key. It disappears at once if its program ends, and after 10 s if that dies or is cut off.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

const ttl = 10 * time.Second // long enough to outlive the loss of a node

func main() {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	switch args := os.Args[1:]; {
	case len(args) == 3 && args[0] == "register":
		register(ctx, c.WithPrefix("services/"+args[1]+"/"), args[2])
	case len(args) == 2 && args[0] == "find":
		err = find(ctx, c.WithPrefix("services/"+args[1]+"/"))
	default:
		err = errors.New("usage: discovery register SERVICE ADDRESS | find SERVICE")
	}
	stop()
	_ = c.Close() // deletes the key
	if err != nil {
		log.Fatal(err)
	}
}

// register announces an address until ctx ends.
func register(ctx context.Context, service *client.Client, address string) {
	for ctx.Err() == nil {
		key, err := service.PutEphemeral(ctx, address, []byte(address), ttl)
		if err != nil {
			log.Print(err) // after a crash, the key of the last run has to expire first
			time.Sleep(time.Second)
			continue
		}
		fmt.Println("registered", address)
		select {
		case <-ctx.Done():
		case <-key.Done():
			log.Print(key.Err())
			_ = key.Close(ctx) // if it fails, the TTL ends the key
		}
	}
}

// find prints the addresses whenever they change, until ctx ends.
func find(ctx context.Context, service *client.Client) error {
	instances, err := service.Mirror(ctx, "")
	if err != nil {
		return err
	}
	defer instances.Close()
	for shown := ""; ; {
		changed, line := instances.Changed(), "instances:"
		for item := range instances.All() {
			line += " " + item.Key
		}
		if line != shown { // most changes are renewals
			fmt.Println(line)
			shown = line
		}
		select {
		case <-changed:
		case <-instances.Done():
			return instances.Err()
		case <-ctx.Done():
			return nil
		}
	}
}
