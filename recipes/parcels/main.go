// Parcels that are found by number, by depot and state, and by customer. Scans arrive late and twice, and deadlines escalate.
//
//	go run ./recipes/parcels create-indexes                               # once, with an admin token if the cluster is secured
//	go run ./recipes/parcels create DE1 c7 HAM 2027-03-03T18:00:00Z 4.90  # for customer c7, at depot HAM, with a deadline and a price
//	go run ./recipes/parcels scan DE1 s1 sorted BRE 2027-03-01T09:00:00Z  # scan s1 says sorted, loaded or delivered
//	go run ./recipes/parcels show DE1
//	go run ./recipes/parcels depot BRE sorted  # the parcel that has waited longest comes first
//	go run ./recipes/parcels customer c7       # the newest comes first
//	go run ./recipes/parcels notify            # notifies of each event until Ctrl-C; several may run
//	go run ./recipes/parcels sweep 90          # escalates, and removes delivered parcels after 90 days; several may run
//	go run ./recipes/parcels dispatch 600      # offers each sorted parcel to drivers, every 600 s until it is loaded; several may run
//	go run ./recipes/parcels settle 2027-03    # counts each customer's deliveries of that month, and sums their prices
//
// The price is optional. Settle a month before "sweep" removes its parcels.
//
// Retention waits for "notify", which must see each event, and reports an error until that has run once. Searches and sweeps report a
// damaged record by its key, and go on.
//
// A command exits with 3 if it is refused, if an index is missing, or if it has met a damaged record. After any other error, run it again.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ringkv/ringkv/api/client"
)

const usage = `usage: parcels create-indexes | create NUMBER CUSTOMER DEPOT DEADLINE [PRICE] | scan NUMBER ID STATE DEPOT TIME |
	show NUMBER | depot DEPOT STATE | customer CUSTOMER | notify | sweep DAYS | dispatch SECONDS | settle MONTH`

func main() {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	err = run(context.Background(), carrier{c}, os.Stdout, os.Args[1:])
	final := []error{
		errRefused, client.ErrInvalid, client.ErrConditionFailed, client.ErrIndexNotFound, client.ErrIndexExists, client.ErrMisfits,
	}
	if slices.ContainsFunc(final, func(target error) bool { return errors.Is(err, target) }) {
		log.Print(err)
		os.Exit(3)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, s carrier, out io.Writer, args []string) error {
	if slices.ContainsFunc(args, func(arg string) bool { return arg == "" || !utf8.ValidString(arg) }) { // JSON would change other bytes
		return fmt.Errorf("%w: an argument is empty, or not in UTF-8", errRefused)
	}
	is := func(command string, arguments int) bool { return len(args) == 1+arguments && args[0] == command }
	show := func(item client.Item) error {
		if _, err := decode(item.Key, item.Value); err != nil {
			return err
		}
		return json.NewEncoder(out).Encode(json.RawMessage(item.Value))
	}
	switch {
	case is("create-indexes", 0):
		return s.createIndexes(ctx)
	case is("create", 4), is("create", 5):
		deadline, err := parseTime(args[4])
		if err != nil {
			return err
		}
		return s.create(ctx, args[1], args[2], args[3], deadline, strings.Join(args[5:], ""))
	case is("scan", 5):
		at, err := parseTime(args[5])
		if err != nil {
			return err
		}
		return s.scan(ctx, args[1], args[2], args[3], args[4], at)
	case is("show", 1):
		item, err := s.c.Get(ctx, records+tag(args[1]))
		if errors.Is(err, client.ErrNotFound) {
			return fmt.Errorf("%w: there is no parcel %q", errRefused, args[1])
		}
		if err != nil {
			return err
		}
		return show(item)
	case is("depot", 2):
		return s.each(ctx, "parcels-by-depot", client.QueryOptions{Equal: []any{args[1], args[2]}}, show)
	case is("customer", 1):
		return s.each(ctx, "parcels-by-customer", client.QueryOptions{Equal: []any{args[1]}, Reverse: true}, show)
	case is("notify", 0):
		return notify(ctx, s, out)
	case is("sweep", 1):
		return sweepForEver(ctx, s, args[1])
	case is("dispatch", 1):
		return s.dispatch(ctx, args[1])
	case is("settle", 1):
		return s.settle(ctx, out, args[1])
	}
	return fmt.Errorf("%w: %s", errRefused, usage)
}

func parseTime(text string) (time.Time, error) {
	t, err := time.Parse("2006-01-02T15:04:05Z", text)
	if err != nil || t.Year() < 1 { // Python has no year 0
		return t, fmt.Errorf("%w: the time is %q: write it in UTC, as in 2027-03-01T09:00:00Z", errRefused, text)
	}
	return t.Truncate(time.Second), nil
}

// notify handles events until ctx ends. A line may be printed twice, so its receiver drops duplicates by the number and the id.
// The count is part of the transaction, and so is exact.
func notify(ctx context.Context, s carrier, out io.Writer) error {
	const maxLag = time.Minute // health warns if an event waits longer
	group := client.Group{Journals: journals, Positions: positions, Effects: []string{notices}, MaxLag: maxLag}
	return s.c.Consume(ctx, group, func(_ context.Context, tx *client.Tx, entry client.GroupEntry) error {
		var e event
		if err := json.Unmarshal(entry.Value, &e); err != nil {
			return err
		}
		tx.Add(notices+e.Kind, 1)
		_, err := fmt.Fprintf(out, "%s\t%s\t%s\n", e.Number, e.ID, e.Kind)
		return err
	})
}

// sweepForEver needs no lock and keeps no state: what has failed is still in the index.
func sweepForEver(ctx context.Context, s carrier, retention string) error {
	days, err := strconv.ParseUint(retention, 10, 16)
	if err != nil {
		return fmt.Errorf("%w: the retention is %q: give 0 to 65535 days", errRefused, retention)
	}
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		err := s.sweep(ctx, time.Now(), time.Duration(days)*24*time.Hour)
		if errors.Is(err, client.ErrIndexNotFound) {
			return err
		}
		if err != nil {
			log.Print(err)
		}
	}
	return ctx.Err()
}
