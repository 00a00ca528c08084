// Holds on money, as for card payments: authorize an amount, then capture all or a part of it, void it, or let it expire.
//
//	ringkv put available/ada 100
//	go run ./recipes/holds authorize order-9 ada shop 60 168h   # holds 60 of Ada's money for a week
//	go run ./recipes/holds capture order-9 45                   # the shop gets 45, and Ada gets 15 back
//	go run ./recipes/holds void order-9                         # or Ada gets all of it back
//	go run ./recipes/holds sweep                                # expires overdue holds until Ctrl-C; several may run
//
// A TTL cannot end a hold: it deletes a key, but returns no money. So each open hold has a key in an index that is sorted by deadline.
// Sweepers list the start of that index. They need no lock and no leader, and keep no state.
//
// A hold is settled once, by a transaction that finds it open. If a capture races the expiry, one of them commits, and the other finds the
// hold settled. A wrong clock can change which one wins, but no sum. A settled hold stays, so that a late retry has no effect.
// A capture after the deadline expires the hold, as a sweeper would, and is then refused.
//
// A command exits with 3 if it is refused. After any other error, run it again. An authorization that lacks the money is stored as declined,
// so that an earlier attempt that is still under way cannot open the hold if money arrives. The payer's next authorization needs a new id.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/ringkv/ringkv/api/client"
)

var (
	// errRefused is returned when the arguments, the payer's money or the state of the hold forbid a request.
	errRefused = errors.New("refused")
	// errSettled is the refusal of a hold that was settled in another way.
	errSettled = fmt.Errorf("%w: it is too late", errRefused)
	// errOverdue is returned when a capture finds the hold open, but past its deadline.
	errOverdue = errors.New("the hold is past its deadline")
)

type state string

const (
	open     state = "open"
	captured state = "captured"
	voided   state = "voided"
	expired  state = "expired"
	declined state = "declined" // it was never open
)

// hold is the value of holds/ID. While it is open, its amount is in held/PAYER instead of available/PAYER.
type hold struct {
	Payer    string    `json:"payer"`
	Payee    string    `json:"payee"`
	Amount   int64     `json:"amount"`
	Deadline time.Time `json:"deadline"`
	State    state     `json:"state"`
	Captured int64     `json:"captured"`
}

// deadlineKey returns a key of the index. All times have the same zone and length, so the keys sort by time.
func deadlineKey(deadline time.Time, id string) string {
	return "deadlines/" + deadline.UTC().Format("2006-01-02T15:04:05.000Z") + "/" + id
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
	err = run(context.Background(), c, os.Args[1:])
	if errors.Is(err, errRefused) {
		log.Print(err)
		os.Exit(3)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, c *client.Client, args []string) error {
	switch {
	case len(args) == 6 && args[0] == "authorize":
		amount, amountErr := strconv.ParseInt(args[4], 10, 64)
		valid, validErr := time.ParseDuration(args[5])
		if errors.Join(amountErr, validErr) == nil && valid > 0 {
			return authorize(ctx, c, args[1], hold{Payer: args[2], Payee: args[3], Amount: amount, Deadline: time.Now().Add(valid)})
		}
	case len(args) == 3 && args[0] == "capture":
		if amount, err := strconv.ParseInt(args[2], 10, 64); err == nil {
			return capture(ctx, c, args[1], amount)
		}
	case len(args) == 2 && args[0] == "void":
		return settle(ctx, c, args[1], voided, 0)
	case len(args) == 1 && args[0] == "sweep":
		for ; ; time.Sleep(time.Second) {
			if err := sweep(ctx, c, time.Now()); err != nil {
				log.Print(err) // what has failed is still in the index
			}
		}
	}
	return fmt.Errorf("%w: usage: holds authorize ID PAYER PAYEE AMOUNT DURATION | capture ID AMOUNT | void ID | sweep", errRefused)
}

// authorize opens a hold if the payer has the money. A retry keeps the first deadline, and does not open a settled hold again.
func authorize(ctx context.Context, c *client.Client, id string, h hold) error {
	if id == "" || h.Payer == "" || h.Payee == "" || h.Amount <= 0 {
		return fmt.Errorf("%w: a hold needs an id, a payer, a payee and an amount above 0", errRefused)
	}
	if !utf8.ValidString(h.Payer) || !utf8.ValidString(h.Payee) { // JSON would change the name, and so pay another account
		return fmt.Errorf("%w: write the payer and the payee in UTF-8", errRefused)
	}
	h.State = open
	stored, err := create(ctx, c, id, h)
	if failed, ok := errors.AsType[*client.TxnFailedError](err); ok && failed.Failed[0].Code == "bound" {
		h.State = declined
		stored, err = create(ctx, c, id, h) // an earlier attempt may have opened the hold meanwhile
	}
	switch {
	case err != nil:
		return err
	case stored.Payer != h.Payer || stored.Payee != h.Payee || stored.Amount != h.Amount:
		return fmt.Errorf("%w: hold %s exists with other terms: use another id", errRefused, id)
	case stored.State == declined:
		return fmt.Errorf("%w: hold %s is declined, because %s had less than %d: use another id", errRefused, id, h.Payer, h.Amount)
	}
	return nil
}

// create stores an open or declined hold, unless the id has one. It returns the hold that the id has then.
func create(ctx context.Context, c *client.Client, id string, h hold) (stored *hold, err error) {
	err = c.Txn(ctx, func(tx *client.Tx) (err error) {
		if stored, err = read(ctx, tx, id); stored != nil || err != nil {
			return err
		}
		stored = &h
		if h.State == open {
			tx.Add("available/"+h.Payer, -h.Amount, client.AtLeast(0))
			tx.Add("held/"+h.Payer, h.Amount)
			tx.Put(deadlineKey(h.Deadline, id), []byte(id))
		}
		tx.PutJSON("holds/"+id, h)
		return nil
	}, client.ExactlyOnce())
	return stored, err
}

// capture pays amount from a hold. It expires an overdue hold before it refuses. Otherwise an earlier attempt that was sent in time, perhaps
// by a process that has died, could still commit after the refusal.
func capture(ctx context.Context, c *client.Client, id string, amount int64) error {
	if err := settle(ctx, c, id, captured, amount); !errors.Is(err, errOverdue) {
		return err
	}
	if err := settle(ctx, c, id, expired, 0); err != nil && !errors.Is(err, errSettled) {
		return err
	}
	return settle(ctx, c, id, captured, amount) // the hold is settled now, so this only reports who has won
}

// settle gives an open hold its final state. The payee gets amount, which is 0 unless the hold is captured, and the payer gets the rest.
func settle(ctx context.Context, c *client.Client, id string, to state, amount int64) error {
	return c.Txn(ctx, func(tx *client.Tx) error {
		h, err := read(ctx, tx, id)
		switch {
		case err != nil:
			return err
		case h == nil:
			return fmt.Errorf("%w: there is no hold %s", errRefused, id)
		case h.State == to && h.Captured == amount: // a retry
			return nil
		case h.State != open:
			return fmt.Errorf("%w: hold %s is %s, and has paid %d", errSettled, id, h.State, h.Captured)
		case to == captured && (amount < 1 || amount > h.Amount):
			return fmt.Errorf("%w: capture from 1 to %d of hold %s", errRefused, h.Amount, id)
		case to == captured && time.Now().After(h.Deadline): // even if no sweeper has run yet
			return errOverdue
		}
		tx.Add("held/"+h.Payer, -h.Amount)
		tx.Add("available/"+h.Payer, h.Amount-amount)
		if amount > 0 {
			tx.Add("available/"+h.Payee, amount)
		}
		tx.Patch("holds/"+id, map[string]any{"state": to, "captured": amount})
		tx.Delete(deadlineKey(h.Deadline, id))
		return nil
	}, client.ExactlyOnce())
}

// sweep expires up to 1,000 holds whose deadline is before now. It takes them in random order, so that sweepers rarely meet at one hold.
func sweep(ctx context.Context, c *client.Client, now time.Time) error {
	var due []string
	for item, err := range c.List(ctx, client.ListOptions{Prefix: "deadlines/", End: deadlineKey(now, ""), Limit: 1000}) {
		if err != nil {
			return err
		}
		due = append(due, string(item.Value))
	}
	var failures []error
	for _, i := range rand.Perm(len(due)) {
		if err := settle(ctx, c, due[i], expired, 0); !errors.Is(err, errSettled) { // a capture or a void may be faster
			failures = append(failures, err)
		}
	}
	return errors.Join(failures...)
}

// read returns a hold, or nil if there is none.
func read(ctx context.Context, tx *client.Tx, id string) (*hold, error) {
	value, err := tx.Get(ctx, "holds/"+id)
	if value == nil {
		return nil, err
	}
	var h hold
	if err := json.Unmarshal(value, &h); err != nil {
		return nil, fmt.Errorf("read hold %s: %w", id, err)
	}
	return &h, nil
}
