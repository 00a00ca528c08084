// A leader election: of all processes that run this program, one at a time does the work.
//
//	go run ./recipes/leader
//
// The leader holds a lock. If it dies, the next process becomes leader after 10 s. If it was only suspended, it may not know that it
// has lost the lock: IfLock makes its late writes fail.
package main

import (
	"context"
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
	c, err := client.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	for {
		lock, err := c.Lock(ctx, "leader", client.LockTTL(10*time.Second))
		if err != nil {
			log.Print(err)
			time.Sleep(time.Second)
			continue
		}
		fmt.Println("leader, with token", lock.Token())
		err = lead(ctx, c, lock)
		fmt.Println("leader no more:", err)
		_ = lock.Unlock(ctx) // if it fails, the TTL ends the lock
	}
}

// lead does the work of the leader, until it is leader no more.
func lead(ctx context.Context, c *client.Client, lock *client.Lock) error {
	for {
		select {
		case <-lock.Lost():
			return client.ErrLockLost
		case <-time.After(200 * time.Millisecond):
		}
		_, err := c.Transact(ctx, client.NewTxn().IfLock(lock.Name(), lock.Token()).
			Add("leader/steps", 1).Put("leader/last", []byte(time.Now().String())))
		switch {
		case errors.Is(err, client.ErrConditionFailed):
			return err
		case err != nil:
			log.Print(err) // this step may be missing; the next one is due soon
		}
	}
}
