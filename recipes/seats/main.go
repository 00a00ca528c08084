// Seats that customers hold for two minutes while they pay. No seat is sold twice, and no money is lost.
//
//	go run ./recipes/seats open 100        # 100 seats, free
//	go run ./recipes/seats buy Ada 3       # Ada pays for three seats, if she has 30
//
// A free seat has no key below taken/. A held one has a key with a TTL, so it becomes free by itself.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

const price = 10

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
	count, err := strconv.Atoi(os.Args[len(os.Args)-1])
	for i := 1; err == nil && os.Args[1] == "open" && i <= count; i++ {
		_, err = c.Put(ctx, fmt.Sprintf("seats/%04d", i), nil)
	}
	if err == nil && os.Args[1] == "buy" {
		err = buy(ctx, c, os.Args[2], count)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// buy buys up to count seats, as far as the money lasts.
func buy(ctx context.Context, c *client.Client, customer string, count int) error {
	for seat, err := range c.List(ctx, client.ListOptions{Prefix: "seats/", KeysOnly: true}) {
		if err != nil || count == 0 {
			return err
		}
		taken := strings.Replace(seat.Key, "seats/", "taken/", 1)
		version := hold(ctx, c, taken, customer)
		if version == 0 {
			continue
		}
		err = pay(ctx, c, taken, customer, version)
		sold := err == nil
		refused, isRefused := errors.AsType[*client.TxnFailedError](err)
		if isRefused {
			sold, err = release(ctx, c, taken, customer, version)
		}
		switch {
		case err != nil:
			return err
		case sold:
			fmt.Println("seat", strings.TrimPrefix(seat.Key, "seats/"), "is sold to", customer)
			count--
		case refused.Failed[0].Code == "bound": // no money; otherwise the hold has ended
			return nil
		}
	}
	return nil
}

// hold takes a free seat for two minutes. It returns the version of the customer's hold, which may be from before a restart, or 0 for none.
func hold(ctx context.Context, c *client.Client, taken, customer string) api.Version {
	if r, err := c.Put(ctx, taken, []byte("held for "+customer), client.IfAbsent(), client.TTL(2*time.Minute)); err == nil {
		return r.Version
	}
	if item, err := c.Get(ctx, taken); err == nil && string(item.Value) == "held for "+customer {
		return item.Version
	}
	return 0
}

// pay sells a held seat. The version keeps a delayed payment from using a later hold of the same customer.
func pay(ctx context.Context, c *client.Client, taken, customer string, version api.Version) error {
	_, err := c.Transact(ctx, client.NewTxn(client.ExactlyOnce()).IfVersion(taken, version).
		Put(taken, []byte("sold to "+customer)).
		Add("money/"+customer, -price, client.AtLeast(0)).Add("till", price))
	return err
}

// release ends a hold whose payment was refused, so that no delayed payment can succeed. It reports whether one has succeeded already.
func release(ctx context.Context, c *client.Client, taken, customer string, version api.Version) (sold bool, err error) {
	r, err := c.Transact(ctx, client.NewTxn(client.ExactlyOnce()).IfVersion(taken, version).Delete(taken).ElseGet(taken))
	return err == nil && string(r.Results[0].Value) == "sold to "+customer, err
}
