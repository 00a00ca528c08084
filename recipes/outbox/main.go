// An outbox: each committed change leaves a message, and a consumer handles each message exactly once.
//
//	go run ./recipes/outbox order 4711      # stores an order, and a message about it
//	go run ./recipes/outbox ship            # packs a parcel for each message until Ctrl-C; several may run
//
// The messages are a journal, to which the transaction of a change appends. The consumer stores its position in the transaction of its
// effect, on the condition of the old position. So no effect is lost or doubled, whichever process dies.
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
	"time"

	"github.com/ringkv/ringkv/api/client"
)

const (
	outbox      = "outbox/{orders}"
	positionKey = "shipping/position" // of the last message that was handled
)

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
	if os.Args[1] == "order" {
		for _, number := range os.Args[2:] {
			if err := order(ctx, c, number); err != nil {
				log.Fatal(err)
			}
		}
		return
	}
	for {
		err := ship(ctx, c)
		if advice := adviceFor(err); advice != "" {
			log.Fatalf("%v\n%s", err, advice)
		}
		log.Print(err) // a node has failed, or another consumer was faster: continue at the stored position
		time.Sleep(time.Second)
	}
}

// adviceFor returns how to continue after an error of ship that somebody must decide on, and "" if a retry may help.
func adviceFor(err error) string {
	if trimmed, ok := errors.AsType[*client.TrimmedError](err); ok {
		return fmt.Sprintf("To accept the loss: ringkv put %s %d.0", positionKey, trimmed.First-1)
	}
	if changed, ok := errors.AsType[*client.JournalChangedError](err); ok {
		return fmt.Sprintf("If the message was only copied: ringkv put %s %d.0", positionKey, changed.Position.Number)
	}
	return ""
}

// order stores an order once, however often it is called.
func order(ctx context.Context, c *client.Client, number string) error {
	_, err := c.Transact(ctx, client.NewTxn(client.ExactlyOnce()).IfAbsent("orders/"+number).
		Put("orders/"+number, []byte("new")).Append(outbox, []byte(number)).Else())
	return err
}

// ship handles the messages after the stored position, until it fails.
func ship(ctx context.Context, c *client.Client) error {
	_, err := c.Put(ctx, positionKey, []byte(client.JournalStart().String()), client.IfAbsent()) // requires message 1
	if err != nil && !errors.Is(err, client.ErrConditionFailed) {
		return err
	}
	stored, err := c.Get(ctx, positionKey)
	if err != nil {
		return err
	}
	position, err := client.ParseJournalPosition(string(stored.Value))
	if err != nil {
		return err
	}
	for message, err := range c.Follow(ctx, outbox, position) {
		if errors.Is(err, client.ErrTrimmed) { // no loss if another consumer has handled the message
			_, moved := c.Transact(ctx, client.NewTxn().IfValue(positionKey, []byte(position.String())))
			return cmp.Or(moved, err)
		}
		if err != nil {
			return err
		}
		if err := handle(ctx, c, position, message); err != nil {
			return err
		}
		position = message.Position
		fmt.Println("message", position.Number, "has shipped order", string(message.Value))
	}
	return nil
}

// handle packs the parcel of a message if the stored position is still the previous one. It deletes the previous message, but keeps this
// one, by which Follow notices a restore.
func handle(ctx context.Context, c *client.Client, previous client.JournalPosition, message client.Entry) error {
	_, err := c.Transact(ctx, client.NewTxn().
		IfValue(positionKey, []byte(previous.String())).
		Put(positionKey, []byte(message.Position.String())).
		Add("parcels/"+string(message.Value), 1).
		Delete(client.EntryKey(outbox, previous.Number)))
	return err
}
