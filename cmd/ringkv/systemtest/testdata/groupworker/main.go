// Command groupworker is the Go worker of TestGroupOfGoAndPythonWorkers. worker.py does the same.
package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log"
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
	log.Fatal(c.Consume(context.Background(), client.Group{Journals: "ledger/", Positions: "at/", Takeover: 6 * time.Second}, handle))
}

// handle extends the hash chain of the entry's journal. It counts the entry in a key of another tag, so most commits have two partitions.
func handle(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
	chain, err := tx.Get(ctx, "chain/"+e.Name)
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		return err
	}
	tx.Put("chain/"+e.Name, fmt.Appendf(nil, "%x", sha256.Sum256(fmt.Appendf(nil, "%s %s %s", chain, e.ID(), e.Value))))
	tx.Add(fmt.Sprint("share/go/", sha256.Sum256([]byte(e.Name))[0]), 1)
	return nil
}
