package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

// dispatchUntil runs three dispatchers until done returns true.
func (d *depot) dispatchUntil(lease string, done func() bool) {
	ctx, stop := context.WithCancel(d.t.Context())
	var dispatchers sync.WaitGroup
	defer dispatchers.Wait()
	defer stop()
	for range 3 {
		dispatchers.Go(func() {
			if _, err := d.try(ctx, "dispatch "+lease); ctx.Err() == nil {
				d.t.Errorf("a dispatcher has ended: %v", err)
			}
		})
	}
	(&fleet.Fleet{T: d.t}).Eventually("the parcels are offered", done)
}

// offers returns the ids of the offers in a parcel's journal.
func (d *depot) offers(number string) (ids []string) {
	for item, err := range d.c.List(d.t.Context(), client.ListOptions{Prefix: journals + tag(number) + "/"}) {
		var e event
		if err := errors.Join(err, item.JSON(&e)); err != nil {
			d.t.Error(err)
		}
		if e.Kind == "offered" && e.Number == number && e.Depot == "BRE" {
			ids = append(ids, e.ID)
		}
	}
	return ids
}

func TestEachSortedParcelIsOfferedOnceInALease(t *testing.T) {
	inBothLanguages(t, func(t *testing.T, d *depot) {
		g := d.inGo()
		g.do("create-indexes", creation, "create loaded c7 HAM 2999-01-01T00:00:00Z", "create damaged c7 HAM 2999-01-01T00:00:00Z",
			"scan loaded s1 sorted BRE 2001-01-01T08:00:00Z", "scan loaded s2 loaded BRE 2001-01-01T09:00:00Z",
			"scan damaged s1 sorted BRE 2001-01-01T08:00:00Z")
		d.write(client.NewTxn().Patch("parcels/{damaged}", map[string]any{"offers": "many"}))
		var numbers []string
		for i := range 40 {
			numbers = append(numbers, fmt.Sprint(i))
			g.do(fmt.Sprintf("create %d c7 HAM 2999-01-01T00:00:00Z", i), fmt.Sprintf("scan %d s1 sorted BRE 2001-01-01T08:00:00Z", i))
		}
		d.dispatchUntil("3600", func() bool { return !slices.ContainsFunc(numbers, func(n string) bool { return d.offers(n) == nil }) })
		for _, number := range numbers {
			if got := d.offers(number); !slices.Equal(got, []string{"offer 1"}) {
				t.Errorf("parcel %s has the offers %q", number, got)
			}
		}
		for _, number := range []string{"DE/1", "loaded", "damaged"} {
			if got := d.offers(number); got != nil {
				t.Errorf("parcel %s has the offers %q", number, got)
			}
		}
	})
}

func TestParcelIsOfferedAgainUntilItIsLoaded(t *testing.T) {
	inBothLanguages(t, func(t *testing.T, d *depot) {
		d.inGo().do("create-indexes", creation)
		d.do("scan DE/1 s1 sorted BRE 2001-01-01T08:00:00Z", "!dispatch 0", "!dispatch soon")
		began := time.Now()
		d.dispatchUntil("1", func() bool { return len(d.offers("DE/1")) >= 2 })
		if took := time.Since(began); took < time.Second {
			t.Errorf("the second offer came after %v, within the lease", took)
		}

		claimed := d.record("DE/1") // by a dispatcher that is slower than the driver
		d.inGo().do("scan DE/1 s2 loaded BRE 2001-01-01T09:00:00Z")
		before := d.offers("DE/1")
		var err error
		if d.python != "" {
			err = d.call("offer(kv, ringkv.Item(%q, b%q, %d))", claimed.Key, claimed.Value, claimed.Version)
		} else {
			err = d.offer(t.Context(), claimed)
		}
		if got := d.offers("DE/1"); err != nil || !slices.Equal(got, before) || !slices.Equal(got[:2], []string{"offer 1", "offer 2"}) {
			t.Errorf("the offers are %q, and were %q when the parcel was loaded: %v", got, before, err)
		}
	})
}
