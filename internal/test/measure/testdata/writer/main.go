// Command writer increments the key "hot" again and again. It begins when its input ends, and continues for as many seconds as its second
// argument says. The first argument is "txn" or "update". It prints its commits, its failed calls, and the seconds of its slowest call.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

func next(old []byte) []byte {
	n, _ := strconv.Atoi(string(old))
	return []byte(strconv.Itoa(n + 1))
}

func increment(c *client.Client, way string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if way == "update" {
		return c.Update(ctx, "hot", func(old []byte) ([]byte, error) { return next(old), nil })
	}
	return c.Txn(ctx, func(tx *client.Tx) error {
		old, err := tx.Get(ctx, "hot")
		tx.Put("hot", next(old))
		return err
	})
}

func main() {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	seconds, _ := strconv.Atoi(os.Args[2])
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin)
	var commits, failed int
	var slowest time.Duration
	for until := time.Now().Add(time.Duration(seconds) * time.Second); time.Now().Before(until); {
		began := time.Now()
		if increment(c, os.Args[1]) == nil {
			commits++
		} else {
			failed++
		}
		slowest = max(slowest, time.Since(began))
	}
	fmt.Println(commits, failed, slowest.Seconds())
}
