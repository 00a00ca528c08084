package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// errRefused is returned when the arguments or the state of the parcel forbid a request. It has changed nothing.
var errRefused = errors.New("refused")

const (
	records   = "parcels/"
	journals  = "parcel-events/"
	notices   = "parcel-notices/{all}/" // hot counters that change together need one tag
	positions = "parcel-notifier/"      // of the consumer group

	created   = "created"
	sorted    = "sorted"
	delivered = "delivered"
)

// parcel is a record. Its times are whole seconds in UTC, which Python reads too.
type parcel struct {
	Number    string    `json:"number"`
	Customer  string    `json:"customer"` // an id: names do not belong in indexes
	Depot     string    `json:"depot"`
	State     string    `json:"state"`
	Since     time.Time `json:"since"` // the time of the scan that has set the depot and the state
	Created   time.Time `json:"created"`
	Updated   time.Time `json:"updated"` // when its last event was recorded
	Deadline  time.Time `json:"deadline"`
	Escalated bool      `json:"escalated"`
	Scans     []string  `json:"scans"`           // the ids of all its scans
	Price     string    `json:"price,omitempty"` // a decimal such as "4.90", which a float would round
	Offers    int       `json:"offers,omitzero"` // how often it was offered to drivers
}

// tag ends the keys of a parcel's record and journal, and keeps them in one partition. So each change is one log entry.
func tag(number string) string { return "{" + url.QueryEscape(number) + "}" }

func decode(key string, value []byte) (*parcel, error) {
	var p parcel
	if err := json.Unmarshal(value, &p); err != nil {
		return nil, damaged(key, err.Error())
	}
	if key != records+tag(p.Number) {
		return nil, damaged(key, fmt.Sprintf("its number is %q", p.Number))
	}
	return &p, nil
}

func damaged(key, reason string) error {
	return fmt.Errorf("%w: correct or delete the damaged record %s: %s", errRefused, key, reason)
}

// event is an entry of a parcel's journal.
type event struct {
	Number string    `json:"number"`
	ID     string    `json:"id"` // the business id: unique within the parcel, and the same if a scan is sent again
	Kind   string    `json:"kind"`
	Depot  string    `json:"depot"`
	Time   time.Time `json:"time"`
}

// carrier changes and finds parcels.
type carrier struct{ c *client.Client }

// createIndexes returns when the indexes have all parcels. It may run again. parcels.py has the same definitions.
func (s carrier) createIndexes(ctx context.Context) error {
	for name, fields := range map[string][]api.IndexField{
		"parcels-by-depot":    {{Field: "/depot"}, {Field: "/state"}, {Field: "/since", Type: "time"}},
		"parcels-by-customer": {{Field: "/customer"}, {Field: "/created", Type: "time"}},
		"parcels-by-deadline": {{Field: "/state"}, {Field: "/escalated", Type: "boolean"}, {Field: "/deadline", Type: "time"}},
		"parcels-by-update":   {{Field: "/state"}, {Field: "/updated", Type: "time"}},
		"parcels-by-offer":    {{Field: "/state"}, {Field: "/next_offer", Type: "time", Optional: true}},
	} {
		if err := s.c.CreateIndex(ctx, api.Index{Name: name, Prefix: records, Fields: fields}); err != nil {
			return err
		}
	}
	return nil
}

// read returns a parcel, or nil if there is none.
func read(ctx context.Context, tx *client.Tx, number string) (*parcel, error) {
	value, err := tx.Get(ctx, records+tag(number))
	if value == nil {
		return nil, err
	}
	return decode(records+tag(number), value)
}

func now() time.Time { return time.Now().UTC().Truncate(time.Second) }

// create registers a parcel once, however often it is called.
func (s carrier) create(ctx context.Context, number, customer, depot string, deadline time.Time, price string) error {
	if !regexp.MustCompile(`^((0|[1-9]\d{0,8})(\.\d\d?)?)?$`).MatchString(price) {
		return fmt.Errorf("%w: the price is %q: write it as in 4.90", errRefused, price)
	}
	return s.c.Txn(ctx, func(tx *client.Tx) error {
		switch p, err := read(ctx, tx, number); {
		case err != nil:
			return err
		case p != nil && p.Customer != customer:
			return fmt.Errorf("%w: parcel %q belongs to another customer: use another number", errRefused, number)
		case p != nil:
			return nil
		}
		at := now()
		tx.PutJSON(records+tag(number), parcel{
			Number: number, Customer: customer, Depot: depot, State: created,
			Since: at, Created: at, Updated: at, Deadline: deadline, Scans: []string{}, Price: price,
		})
		tx.AppendJSON(journals+tag(number), event{Number: number, ID: created, Kind: created, Depot: depot, Time: at}, client.Stamp("at"))
		return nil
	})
}

// scan records a scan once. Scans arrive in any order: the latest by the handheld's clock sets the state, but a delivery is final.
// It writes a patch, because a put of the struct would drop the fields that only newer programs know.
func (s carrier) scan(ctx context.Context, number, id, state, depot string, at time.Time) error {
	if !slices.Contains([]string{sorted, "loaded", delivered}, state) {
		return fmt.Errorf("%w: the state is %q: use sorted, loaded or delivered", errRefused, state)
	}
	return s.c.Txn(ctx, func(tx *client.Tx) error {
		p, err := read(ctx, tx, number)
		switch {
		case err != nil:
			return err
		case p == nil:
			return fmt.Errorf("%w: there is no parcel %q", errRefused, number)
		case slices.Contains(p.Scans, id):
			return nil
		}
		patch := map[string]any{"scans": append(p.Scans, id), "updated": now()}
		if p.State != delivered && (state == delivered || p.State == created || at.After(p.Since)) {
			patch["state"] = state
			patch["depot"] = depot
			patch["since"] = at
			if state == sorted {
				patch["next_offer"] = now()
			}
		}
		tx.Patch(records+tag(number), patch)
		tx.AppendJSON(journals+tag(number), event{Number: number, ID: "scan " + id, Kind: state, Depot: depot, Time: at}, client.Stamp("at"))
		return nil
	})
}

// each calls fn for the records of a query. It goes on if fn fails, so that one damaged record hides no other, and returns all failures.
func (s carrier) each(ctx context.Context, index string, opts client.QueryOptions, fn func(client.Item) error) error {
	var failures []error
	for item, err := range s.c.Query(ctx, index, opts) {
		if err != nil {
			return withAdvice(err)
		}
		if err := fn(item); err != nil {
			failures = append(failures, err)
		}
	}
	return errors.Join(failures...)
}

// withAdvice names the command that creates a missing index.
func withAdvice(err error) error {
	if errors.Is(err, client.ErrIndexNotFound) {
		return fmt.Errorf(`an index is missing: run "parcels create-indexes" with an admin token: %w`, err)
	}
	return err
}

// sweep escalates the overdue parcels, and removes delivered ones whose last event is older than retention.
func (s carrier) sweep(ctx context.Context, at time.Time, retention time.Duration) error {
	// No range includes a field that is absent, or one of another type, such as a deadline of "soon". Further queries report those records.
	reportAll := func(index string, opts client.QueryOptions) error {
		return s.each(ctx, index, opts, func(item client.Item) error { return damaged(item.Key, "it lacks a valid field of "+index) })
	}
	report := func(index string, equal ...any) error { return reportAll(index, client.QueryOptions{Equal: equal}) }
	misfits := client.QueryOptions{Misfits: true}
	failures := []error{reportAll("parcels-by-deadline", misfits), reportAll("parcels-by-update", misfits)}
	escalate := func(item client.Item) error { return s.escalate(ctx, item) }
	for _, state := range []string{created, sorted, "loaded"} { // a query has no "not delivered", so each other state gets its own
		failures = append(failures, s.each(ctx, "parcels-by-deadline", client.QueryOptions{Equal: []any{state, false}, End: at}, escalate))
		failures = append(failures, report("parcels-by-deadline", state, nil), report("parcels-by-deadline", state, false, nil))
	}
	due := at.Add(-retention)
	remove := func(item client.Item) error { return s.remove(ctx, item, due) }
	failures = append(failures, s.each(ctx, "parcels-by-update", client.QueryOptions{Equal: []any{delivered}, End: due}, remove))
	failures = append(failures, report("parcels-by-update", nil), report("parcels-by-update", delivered, nil))
	return errors.Join(failures...)
}

// escalate does nothing if a scan or another sweeper has changed the record since the query. If it is still due, the next sweep finds it.
func (s carrier) escalate(ctx context.Context, item client.Item) error {
	p, err := decode(item.Key, item.Value)
	if err != nil {
		return err
	}
	e := event{Number: p.Number, ID: "escalated", Kind: "escalated", Depot: p.Depot, Time: p.Deadline}
	_, err = s.c.Transact(ctx, client.NewTxn().
		IfVersion(item.Key, item.Version).
		Patch(item.Key, map[string]any{"escalated": true, "updated": now()}).
		AppendJSON(journals+tag(p.Number), e, client.Stamp("at")).
		Else())
	return err
}

// remove deletes the journal first, so that sweeps find the parcel until both are gone. The journal stays until the group has handled
// it, and a late scan creates it again. In both cases a later sweep removes the parcel.
func (s carrier) remove(ctx context.Context, item client.Item, due time.Time) error {
	journal := journals + strings.TrimPrefix(item.Key, records)
	opts := client.DeleteJournalOptions{OlderThan: due, Stamp: "at", Positions: []string{positions}}
	if _, err := s.c.DeleteJournal(ctx, journal, opts); err != nil {
		return err
	}
	_, err := s.c.Transact(ctx, client.NewTxn().IfVersion(item.Key, item.Version).IfAbsent(journal).Delete(item.Key).Else())
	return err
}
