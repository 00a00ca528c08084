// Command groupworker is the Go worker of the system tests. Its optional argument is a MaxLag in seconds. worker.py does the same.
package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

func main() {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	cfg.Name = "go"
	c, err := client.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	g := client.Group{Journals: "ledger/", Positions: "at/", Effects: []string{"chain/", "share/"}, Takeover: 6 * time.Second}
	if len(os.Args) > 1 {
		g.MaxLag, _ = time.ParseDuration(os.Args[1] + "s")
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := c.Consume(ctx, g, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
		return handle(ctx, c, tx, e)
	}); ctx.Err() == nil {
		log.Fatal(err)
	}
}

// handle extends the hash chain of the entry's journal. It counts the entry in a key of another tag, so most commits have two partitions.
func handle(ctx context.Context, c *client.Client, tx *client.Tx, e client.GroupEntry) error {
	for string(e.Value) == "hang" && ctx.Err() == nil { // until the key "healed" exists
		if healed, _ := c.Exists(ctx, "healed"); healed {
			break
		}
		time.Sleep(200 * time.Millisecond)
	}
	chain, err := tx.Get(ctx, "chain/"+e.Name)
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		return err
	}
	tx.Put("chain/"+e.Name, fmt.Appendf(nil, "%x", sha256.Sum256(fmt.Appendf(nil, "%s %s %s", chain, e.ID(), e.Value))))
	tx.Add(fmt.Sprint("share/go/", sha256.Sum256([]byte(e.Name))[0]), 1)
	return nil
}
