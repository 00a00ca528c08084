package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/recipes/parcels/internal/index"
)

// errRefused is returned when the arguments or the state of the parcel forbid a request. It has changed nothing.
var errRefused = errors.New("refused")

// The folders beside the records.
const (
	journals  = "parcel-events/"
	notices   = "parcel-notices/{all}/" // hot counters that change together need one tag
	positions = "parcel-notifier/"      // of the consumer group
)

const (
	created   = "created"
	delivered = "delivered"
)

// parcel is a record. Its times are whole seconds in UTC, which Python reads too.
type parcel struct {
	Number    string    `json:"number"`
	Customer  string    `json:"customer"` // an id: names do not belong in keys
	Depot     string    `json:"depot"`
	State     string    `json:"state"`
	Since     time.Time `json:"since"` // the time of the scan that has set the depot and the state
	Created   time.Time `json:"created"`
	Updated   time.Time `json:"updated"` // when its last event was recorded
	Deadline  time.Time `json:"deadline"`
	Escalated bool      `json:"escalated"`
	Scans     []string  `json:"scans"` // the ids of all its scans
}

// parcelTable must have the same indexes and keys as PARCELS in parcels.py.
func parcelTable() index.Table[parcel] {
	return index.Table[parcel]{Prefix: "parcels/", Indexes: []string{"parcels-by-depot", "parcels-by-customer", "parcels-by-timer"}, Keys: indexKeys}
}

func indexKeys(p *parcel) []string {
	tag := index.Tag(p.Number)
	keys := []string{
		index.Key("parcels-by-depot", p.Depot, p.State, p.Since) + tag,
		index.Key("parcels-by-customer", p.Customer, p.Created) + tag,
	}
	if p.State == delivered {
		keys = append(keys, index.Key("parcels-by-timer", "remove", p.Updated)+tag)
	} else if !p.Escalated {
		keys = append(keys, index.Key("parcels-by-timer", "escalate", p.Deadline)+tag)
	}
	return keys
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
type carrier struct {
	c       *client.Client
	parcels index.Table[parcel]
}

func newCarrier(c *client.Client) carrier {
	return carrier{c, parcelTable()}
}

// change calls fn in a transaction with the stored parcel, or with nil if there is none.
func (s carrier) change(ctx context.Context, number string, fn func(*client.Tx, *parcel) error) error {
	return s.c.Txn(ctx, func(tx *client.Tx) error {
		p, err := s.parcels.Get(ctx, tx, number)
		if err != nil {
			return err
		}
		return fn(tx, p)
	})
}

// save stores a parcel, and the event that has changed it. All their keys share a tag, so the commit is one log entry.
func (s carrier) save(ctx context.Context, tx *client.Tx, p *parcel, e event) error {
	p.Updated = now()
	if err := s.parcels.Save(ctx, tx, p.Number, p); err != nil {
		return err
	}
	e.Number = p.Number
	tx.AppendJSON(journals+index.Tag(p.Number), e, client.Stamp("at"))
	return nil
}

func now() time.Time { return time.Now().UTC().Truncate(time.Second) }

// create registers a parcel once, however often it is called.
func (s carrier) create(ctx context.Context, number, customer, depot string, deadline time.Time) error {
	return s.change(ctx, number, func(tx *client.Tx, p *parcel) error {
		switch {
		case p != nil && p.Customer != customer:
			return fmt.Errorf("%w: parcel %q belongs to another customer: use another number", errRefused, number)
		case p != nil:
			return nil
		}
		at := now()
		p = &parcel{Number: number, Customer: customer, Depot: depot, State: created, Since: at, Created: at, Deadline: deadline, Scans: []string{}}
		return s.save(ctx, tx, p, event{ID: created, Kind: created, Depot: depot, Time: at})
	})
}

// scan records a scan once. Scans arrive in any order: the latest by the handheld's clock sets the state, but a delivery is final.
func (s carrier) scan(ctx context.Context, number, id, state, depot string, at time.Time) error {
	if !slices.Contains([]string{"sorted", "loaded", delivered}, state) {
		return fmt.Errorf("%w: the state is %q: use sorted, loaded or delivered", errRefused, state)
	}
	return s.change(ctx, number, func(tx *client.Tx, p *parcel) error {
		switch {
		case p == nil:
			return fmt.Errorf("%w: there is no parcel %q", errRefused, number)
		case slices.Contains(p.Scans, id):
			return nil
		}
		p.Scans = append(p.Scans, id)
		if p.State != delivered && (state == delivered || p.State == created || at.After(p.Since)) {
			p.State = state
			p.Depot = depot
			p.Since = at
		}
		return s.save(ctx, tx, p, event{ID: "scan " + id, Kind: state, Depot: depot, Time: at})
	})
}

// each calls fn for the parcels that opts selects, page by page, until fn fails.
func (s carrier) each(ctx context.Context, opts client.ListOptions, fn func(*parcel) error) error {
	opts.Limit = 50
	for {
		page, next, err := s.parcels.Page(ctx, s.c, opts)
		if err != nil {
			return err
		}
		for _, p := range page {
			if err := fn(p); err != nil {
				return err
			}
		}
		switch {
		case next == "":
			return nil
		case opts.Reverse:
			opts.End = next
		default:
			opts.Start = next
		}
	}
}

// sweep escalates the overdue parcels, and removes delivered ones whose last event is older than retention. If one change fails, it goes on.
func (s carrier) sweep(ctx context.Context, at time.Time, retention time.Duration) error {
	var failures []error
	fire := func(timer string, due time.Time, fn func(ctx context.Context, number string, due time.Time) error) error {
		opts := client.ListOptions{Prefix: index.Key("parcels-by-timer", timer), End: index.Key("parcels-by-timer", timer, due)}
		return s.each(ctx, opts, func(p *parcel) error {
			if err := fn(ctx, p.Number, due); err != nil {
				failures = append(failures, err)
			}
			return nil
		})
	}
	escalateErr := fire("escalate", at, s.escalate)
	removeErr := fire("remove", at.Add(-retention), s.remove)
	return errors.Join(append(failures, escalateErr, removeErr)...)
}

// escalate reads the parcel again, because a scan or another sweeper may have changed it since the page was read.
func (s carrier) escalate(ctx context.Context, number string, due time.Time) error {
	return s.change(ctx, number, func(tx *client.Tx, p *parcel) error {
		if p == nil || p.State == delivered || p.Escalated || !p.Deadline.Before(due) {
			return nil
		}
		p.Escalated = true
		return s.save(ctx, tx, p, event{ID: "escalated", Kind: "escalated", Depot: p.Depot, Time: p.Deadline})
	})
}

// remove deletes the journal first, so that the parcel's timer stays until both are gone. The journal stays until the group has handled
// it, and a late scan creates it again. In both cases a later sweep removes the parcel.
func (s carrier) remove(ctx context.Context, number string, due time.Time) error {
	journal := journals + index.Tag(number)
	opts := client.DeleteJournalOptions{OlderThan: due, Stamp: "at", Positions: []string{positions}}
	if _, err := s.c.DeleteJournal(ctx, journal, opts); err != nil {
		return err
	}
	return s.change(ctx, number, func(tx *client.Tx, p *parcel) error {
		counter, err := tx.Get(ctx, journal)
		if err != nil || counter != nil || p == nil || p.State != delivered || !p.Updated.Before(due) {
			return err
		}
		return s.parcels.Save(ctx, tx, number, nil)
	})
}
