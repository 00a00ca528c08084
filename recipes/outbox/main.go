// An outbox: a message leaves the cluster if, and only if, the change that it tells of was committed.
//
//	go run ./recipes/outbox order 4711      # stores an order, and a message about it
//	go run ./recipes/outbox send            # sends messages until Ctrl-C; a second one takes over if this one dies
//
// A message is stored in the transaction of its change, and deleted after it was sent. If the sender dies between the two, the
// message is sent again. So the receiver must ignore a message whose id it has seen.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

func main() {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	if os.Args[1] == "order" {
		for _, number := range os.Args[2:] {
			if err := order(ctx, c, number); err != nil {
				log.Fatal(err)
			}
		}
		return
	}
	for {
		log.Print(sendAll(ctx, c)) // another process may send now: wait again
		time.Sleep(time.Second)
	}
}

// order stores an order once, however often it is called.
func order(ctx context.Context, c *client.Client, number string) error {
	message := fmt.Sprintf("outbox/%d-%s", time.Now().UnixNano(), rand.Text())
	_, err := c.Transact(ctx, client.NewTxn(client.ExactlyOnce()).IfAbsent("orders/"+number).
		Put("orders/"+number, []byte("new")).Put(message, []byte("new order "+number)).Else())
	return err
}

// send sends a message: by mail, to a queue, to another service.
func send(id, text string) { fmt.Println(id, text) }

// sendAll sends messages in about the order in which they were stored, until it fails.
func sendAll(ctx context.Context, c *client.Client) error {
	lock, err := c.Lock(ctx, "outbox", client.LockTTL(10*time.Second))
	if err != nil {
		return err
	}
	defer func() { _ = lock.Unlock(ctx) }() // if it fails, the TTL ends the lock
	outbox, err := c.Mirror(ctx, "outbox/")
	if err != nil {
		return err
	}
	defer outbox.Close()
	for {
		changed := outbox.Changed()
		for message, err := range c.List(ctx, client.ListOptions{Prefix: "outbox/"}) {
			if err != nil {
				return err
			}
			send(strings.TrimPrefix(message.Key, "outbox/"), string(message.Value))
			if _, err := c.Transact(ctx, client.NewTxn().IfLock(lock.Name(), lock.Token()).Delete(message.Key)); err != nil {
				return err
			}
		}
		select {
		case <-changed:
		case <-lock.Lost():
			return client.ErrLockLost
		}
	}
}
