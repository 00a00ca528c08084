// A bank account with a statement, and its balance at any time in the past.
//
//	go run ./recipes/account book 7 salary-may 100          # books an amount once for each reference
//	go run ./recipes/account book 7 rent-may -60            # is refused for good if the balance would be below 0
//	go run ./recipes/account statement 7
//	go run ./recipes/account balance 7 2027-03-01T12:00:00Z
//
// The balance is a counter, and the statement is a journal. One request changes the balance and appends an entry, to which the cluster
// adds the new balance and the time. The request reads nothing first, so bookings of one account do not make each other start again.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

const (
	timeout = 5 * time.Second // of a booking
	maxSkew = 5 * time.Second // between the clocks of two nodes
	// margin is how much earlier the stamp of an entry can usually be than that of an entry before it.
	margin = timeout + maxSkew
)

// booking is an entry of a statement.
type booking struct {
	Reference string    `json:"reference"`
	Amount    int64     `json:"amount"`
	Balance   int64     `json:"balance,omitzero"` // added by the cluster
	At        time.Time `json:"at,omitzero"`      // added by the cluster
}

// Both keys of an account have the same tag, as Include needs.
func balanceKey(account string) string   { return "accounts/{" + account + "}/balance" }
func statementKey(account string) string { return "accounts/{" + account + "}/statement" }

func main() {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	if err := run(context.Background(), c, os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, c *client.Client, args []string) error {
	switch {
	case len(args) == 4 && args[0] == "book":
		amount, err := strconv.ParseInt(args[3], 10, 64)
		if err != nil {
			return err
		}
		return book(ctx, c, args[1], booking{Reference: args[2], Amount: amount})
	case len(args) == 2 && args[0] == "statement":
		return printStatement(ctx, c, args[1])
	case len(args) == 3 && args[0] == "balance":
		at, err := time.Parse(time.RFC3339, args[2])
		if err != nil {
			return err
		}
		balance, err := balanceAt(ctx, c, args[1], at)
		if err == nil {
			fmt.Println(balance)
		}
		return err
	}
	return errors.New("usage: account book ACCOUNT REFERENCE AMOUNT | statement ACCOUNT | balance ACCOUNT TIME")
}

// book books b unless the account lacks the money. A guard key records the reference, so a duplicate books nothing, however late it comes
// and whatever else differs. A refused reference stays refused. After an error, call book again.
func book(ctx context.Context, c *client.Client, account string, b booking) error {
	if b.Reference == "" {
		return errors.New("a booking needs a reference, by which duplicates are found")
	}
	guard := "accounts/{" + account + "}/booked/" + b.Reference
	r, err := c.Transact(ctx, client.NewTxn(client.ExactlyOnce(), client.TxnTimeout(timeout)).
		IfAbsent(guard).
		Add(balanceKey(account), b.Amount, client.AtLeast(0)).
		AppendJSON(statementKey(account), b, client.Include("balance", balanceKey(account)), client.Stamp("at")).
		Put(guard, nil))
	failed, refused := errors.AsType[*client.TxnFailedError](err)
	switch {
	case refused && (failed.Failed[0].In == "if" || failed.Failed[0].Index == 0):
		return refuse(ctx, c, guard, b.Reference, failed.Error())
	case err != nil:
		return err
	}
	fmt.Printf("%s is entry %s, and leaves %s\n", b.Reference, r.Results[1].Value, r.Results[0].Value)
	return nil
}

// refuse stores the reason for a refusal in the guard key, so that a delayed earlier attempt cannot book the reference when money arrives.
// If the guard key exists, it reports what that says. The guard key of a booked reference is empty.
func refuse(ctx context.Context, c *client.Client, guard, reference, reason string) error {
	r, err := c.Transact(ctx, client.NewTxn(client.ExactlyOnce()).IfAbsent(guard).Put(guard, []byte(reason)).ElseGet(guard))
	if err != nil {
		return err
	}
	if r.Branch == api.SectionElse {
		reason = string(r.Results[0].Value)
	}
	if reason == "" {
		fmt.Println(reference, "is already booked")
	} else {
		fmt.Println(reference, "is refused:", reason)
	}
	return nil
}

func printStatement(ctx context.Context, c *client.Client, account string) error {
	for entry, err := range c.Entries(ctx, statementKey(account), client.JournalPosition{}) {
		if err != nil {
			return err
		}
		var b booking
		if err := entry.JSON(&b); err != nil {
			return err
		}
		fmt.Println(entry.Position.Number, b.At.Format(time.RFC3339Nano), b.Reference, b.Amount, b.Balance)
	}
	return nil
}

// balanceAt returns the balance after the last entry that is stamped up to t, or 0 if there is none. It fails if an entry that it needs
// was deleted; older ones may be trimmed. A booking with an earlier stamp may still commit until the margin has passed after t, and
// rarely later, as when a node was paused.
//
// Stamps are only nearly in order, so a Seek for t could miss that entry. But all entries after one that is stamped later than t plus
// the margin are later than t. So it seeks such an entry, and reads backwards from there.
func balanceAt(ctx context.Context, c *client.Client, account string, t time.Time) (int64, error) {
	journal := statementKey(account)
	before, err := c.Seek(ctx, journal, "at", t.Add(margin+time.Nanosecond))
	if err != nil {
		return 0, err
	}
	end := before.Number + 1
	earlier := client.ListOptions{Start: client.EntryKey(journal, 1), End: client.EntryKey(journal, end), Reverse: true, PageSize: 50}
	for item, err := range c.List(ctx, earlier) {
		if err != nil {
			return 0, err
		}
		if item.Key != client.EntryKey(journal, end-1) {
			break
		}
		var b booking
		if err := item.JSON(&b); err != nil || !b.At.After(t) {
			return b.Balance, err
		}
		end--
	}
	if end > 1 {
		return 0, fmt.Errorf("the balance is unknown: entry %d of the statement was deleted", end-1)
	}
	return 0, nil
}
