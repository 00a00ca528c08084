package demo

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api/client"
)

// delivery moves parcels from hub to hub in a circle. Each parcel has a record with its location, and a key on the shelf of that
// hub. A journal has its history. Each hub has a count of its parcels. Several workers choose the same parcels, so many transactions
// conflict and are retried.
type delivery struct {
	prefix  string
	parcels int
	hubs    []string
}

func newDelivery(prefix string, parcels int) *delivery {
	return &delivery{
		prefix: prefix, parcels: parcels,
		hubs: []string{"hamburg", "bremen", "hannover", "kassel", "fulda", "munich"},
	}
}

func (d *delivery) parcel(i int) string { return fmt.Sprintf("%sparcel/%03d", d.prefix, i) }

func (d *delivery) shelf(hub string, i int) string {
	return fmt.Sprintf("%sshelf/%s/%03d", d.prefix, hub, i)
}

func (d *delivery) count(hub string) string { return d.prefix + "count/" + hub }

func location(hub string, hops int64) []byte { return fmt.Appendf(nil, "%s after %d", hub, hops) }

func parseLocation(value []byte) (hub string, hops int64, err error) {
	if _, err = fmt.Sscanf(string(value), "%s after %d", &hub, &hops); err != nil {
		return "", 0, fmt.Errorf("%q is not a location: %w", value, err)
	}
	return hub, hops, nil
}

func (d *delivery) initial() map[string][]byte {
	values, counts := make(map[string][]byte), make(map[string]int64)
	for i := range d.parcels {
		hub := d.hubs[i%len(d.hubs)]
		values[d.parcel(i)] = location(hub, 0)
		values[d.shelf(hub, i)] = []byte{}
		counts[hub]++
	}
	for _, hub := range d.hubs {
		values[d.count(hub)] = number(counts[hub])
	}
	return values
}

func (d *delivery) step(ctx context.Context, w *worker) error {
	i := w.rand.IntN(d.parcels)
	return w.txn(ctx, func(tx *client.Tx) error { return d.move(ctx, w, tx, i) })
}

// move moves the i-th parcel to the next hub.
func (d *delivery) move(ctx context.Context, w *worker, tx *client.Tx, i int) error {
	value, err := tx.Get(ctx, d.parcel(i))
	if err != nil {
		return err
	}
	hub, hops, err := parseLocation(value)
	if err != nil {
		w.run.fail(Check{Name: "parcels in every snapshot", Detail: err.Error()})
		return errRefused
	}
	onShelf, err := tx.Get(ctx, d.shelf(hub, i))
	if err != nil {
		return err
	}
	if onShelf == nil { // the parcel may have moved between the two reads
		if err := tx.Check(ctx); err != nil {
			return err
		}
		w.run.fail(Check{Name: "parcels in every snapshot", Detail: fmt.Sprintf("parcel %d is at %s but not on its shelf", i, hub)})
		return errRefused
	}
	next := d.hubs[(slices.Index(d.hubs, hub)+1)%len(d.hubs)]
	tx.Delete(d.shelf(hub, i))
	tx.Put(d.shelf(next, i), nil)
	tx.Put(d.parcel(i), location(next, hops+1))
	tx.Add(d.count(hub), -1, client.AtLeast(0))
	tx.Add(d.count(next), 1)
	d.record(tx, i, hops+1, next)
	return nil
}

func (d *delivery) check(data snapshot, workers []*worker) []Check {
	var (
		lost   []string
		moved  int64
		perHub = make(map[string]int64) // number of parcels
	)
	for i := range d.parcels {
		hub, hops, err := parseLocation(data[d.parcel(i)])
		if err != nil {
			lost = append(lost, err.Error())
			continue
		}
		if shelves := d.shelves(data, i); !slices.Equal(shelves, []string{hub}) {
			lost = append(lost, fmt.Sprintf("parcel %d is at %s but on the shelves of %v", i, hub, shelves))
		}
		moved += hops
		perHub[hub]++
	}
	if n := data.count(d.prefix + "shelf/"); n != d.parcels {
		lost = append(lost, fmt.Sprintf("%d parcels are on shelves", n))
	}
	var miscounted, counts []string
	for _, hub := range d.hubs {
		n, err := data.number(d.count(hub))
		switch {
		case err != nil:
			miscounted = append(miscounted, err.Error())
		case n != perHub[hub]:
			miscounted = append(miscounted, fmt.Sprintf("%s counts %d parcels but has %d", hub, n, perHub[hub]))
		}
		counts = append(counts, fmt.Sprintf("%s %d", hub, n))
	}
	return []Check{
		newCheck("parcels", fmt.Sprintf("each of %d is on exactly one shelf, the one that its record names", d.parcels), lost),
		newCheck("counts", strings.Join(counts, ", "), miscounted),
		d.checkHistories(data),
		checkCommits("moves", moved, workers),
	}
}

// shelves returns the hubs that have the i-th parcel on their shelves.
func (d *delivery) shelves(data snapshot, i int) []string {
	return slices.DeleteFunc(slices.Clone(d.hubs), func(hub string) bool {
		_, there := data[d.shelf(hub, i)]
		return !there
	})
}
