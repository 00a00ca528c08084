// An outbox: each committed change leaves a message, and a consumer handles each message exactly once.
//
//	go run ./recipes/outbox order 4711      # stores an order, and a message about it
//	go run ./recipes/outbox ship            # packs a parcel for each message until Ctrl-C; several may run
//	go run ./recipes/outbox trim            # deletes the messages that are handled; run it from a scheduler
//
// The messages are a journal, to which the transaction of a change appends. Consume stores its position in the transaction of the
// effect, on the condition of the old position. So no effect is lost or doubled, whichever process dies. If a message is lost,
// shipping stops there: "ringkv journal list outbox/ --positions shipping/" says so, and "ringkv group skip shipping/" continues.
//
// An effect outside the cluster, such as a mail, cannot join that transaction. Do it first, and let the receiver drop duplicates by the
// id of the order. An entry's number is no such id: after a restore, the numbers of lost entries are used again.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/ringkv/ringkv/api/client"
)

const (
	usage  = "usage: outbox order NUMBER... | ship | trim"
	outbox = "outbox/{orders}"
)

func main() {
	if len(os.Args) < 2 {
		log.Fatal(usage)
	}
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	switch os.Args[1] {
	case "order":
		for _, number := range os.Args[2:] {
			if err := order(ctx, c, number); err != nil {
				log.Fatal(err)
			}
		}
	case "ship":
		log.Fatal(ship(ctx, c))
	case "trim":
		if err := trim(ctx, c); err != nil {
			log.Fatal(err)
		}
	default:
		log.Fatal(usage)
	}
}

// order stores an order once, however often it is called.
func order(ctx context.Context, c *client.Client, number string) error {
	_, err := c.Transact(ctx, client.NewTxn(client.ExactlyOnce()).IfAbsent("orders/"+number).
		Put("orders/"+number, []byte("new")).Append(outbox, []byte(number)).Else())
	return err
}

// ship handles messages until ctx ends.
func ship(ctx context.Context, c *client.Client) error {
	report := func(p client.JournalProblem) { log.Printf("outbox/%s: %s: %s", p.Name, p.Kind, p.Reason) }
	return c.Consume(ctx, client.Group{Journals: "outbox/", Positions: "shipping/", Effects: []string{"parcels/"}, OnProblem: report}, pack)
}

// pack packs the parcel of a message.
func pack(_ context.Context, tx *client.Tx, message client.GroupEntry) error {
	fmt.Println("packing order", string(message.Value)) // may be printed twice, but only one transaction commits
	tx.Add("parcels/"+string(message.Value), 1)
	return nil
}

// trim keeps the last message, and those that any group still needs. Naming the group keeps all messages until it exists.
func trim(ctx context.Context, c *client.Client) error {
	_, err := c.Trim(ctx, outbox, client.TrimOptions{Keep: 1, Positions: []string{"shipping/"}})
	return err
}
