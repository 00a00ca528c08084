// An outbox: each committed change leaves a message, and a consumer handles each message exactly once.
//
//	go run ./recipes/outbox order 4711      # stores an order, and a message about it
//	go run ./recipes/outbox ship            # packs a parcel for each message until Ctrl-C; several may run
//
// The messages are a journal, to which the transaction of a change appends. Consume stores its position in the transaction of the
// effect, on the condition of the old position. So no effect is lost or doubled, whichever process dies. If a message is lost or replaced,
// shipping stops there: "ringkv journal list outbox/ --positions shipping/" says why, and "ringkv journal resume" continues.
//
// An effect outside the cluster, such as a mail, cannot join that transaction. Do it first, and let the receiver drop duplicates by the
// id of the order. An entry's number is no such id: after a restore, the numbers of lost entries are used again.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/ringkv/ringkv/api/client"
)

const outbox = "outbox/{orders}"

func main() {
	if len(os.Args) < 2 || os.Args[1] != "order" && os.Args[1] != "ship" {
		log.Fatal("usage: outbox order NUMBER... | ship")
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
	if os.Args[1] == "ship" {
		log.Fatal(ship(ctx, c))
	}
	for _, number := range os.Args[2:] {
		if err := order(ctx, c, number); err != nil {
			log.Fatal(err)
		}
	}
}

// order stores an order once, however often it is called.
func order(ctx context.Context, c *client.Client, number string) error {
	_, err := c.Transact(ctx, client.NewTxn(client.ExactlyOnce()).IfAbsent("orders/"+number).
		Put("orders/"+number, []byte("new")).Append(outbox, []byte(number)).Else())
	return err
}

// errOldPosition is returned when the group would ignore the position of an older consumer, and so ship an order again.
var errOldPosition = errors.New("an older version of this recipe has left its position in shipping/position: " +
	"move it to shipping/{orders}, as CHANGELOG.md says")

// ship handles messages until ctx ends.
func ship(ctx context.Context, c *client.Client) error {
	if _, err := c.Get(ctx, "shipping/position"); !errors.Is(err, client.ErrNotFound) {
		return cmp.Or(err, errOldPosition)
	}
	report := func(p client.JournalProblem) { log.Printf("outbox/%s: %s: %s", p.Name, p.Kind, p.Reason) }
	return c.Consume(ctx, client.Group{Journals: "outbox/", Positions: "shipping/", OnProblem: report}, pack)
}

// pack packs the parcel of a message. It deletes the previous message, which suits an outbox with only one group. It keeps this one, by
// which Consume notices a restore.
func pack(_ context.Context, tx *client.Tx, message client.GroupEntry) error {
	fmt.Println("packing order", string(message.Value)) // may be printed twice, but only one transaction commits
	tx.Add("parcels/"+string(message.Value), 1)
	tx.Delete(client.EntryKey(message.Journal, message.Position.Number-1))
	return nil
}
