package systemtest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestParcelsDispatch runs dispatchers in both languages, while they and the nodes are killed. Each sorted parcel must be offered again and
// again, with no offer twice and none after it has left the depot. Then both languages must settle the month alike.
func TestParcelsDispatch(t *testing.T) {
	tier.Search(t)
	fleet.InBothShapes(t, testDispatch)
}

func testDispatch(t *testing.T) {
	const parcels = 12
	r := startParcels(t)
	for n := range parcels {
		r.finish("parcels", "create", parcelNumber(n), "c7", "HAM", "2999-01-01T00:00:00Z", "0.10")
		r.finish(parcelPrograms[n%2], "scan", parcelNumber(n), "s1", "sorted", "HAM", "2027-03-01T00:00:00Z")
	}
	var dispatchers []*program
	for i := range 3 {
		dispatchers = append(dispatchers, r.run(nil, parcelPrograms[i%2], "dispatch", "1"))
	}
	for i := range 3 {
		r.awaitOffers(parcels)
		dispatchers[i].kill()
		r.Nodes[i].Kill()
		dispatchers[i] = r.run(nil, parcelPrograms[i%2], "dispatch", "1")
		r.Start(i)
		r.Ready(i)
	}
	r.awaitOffers(parcels)
	for n := range parcels {
		r.finish("parcels", "scan", parcelNumber(n), "s2", "delivered", "BRE", "2027-03-02T00:00:00Z")
	}
	for _, program := range parcelPrograms {
		const want = `{"customer":"c7","parcels":12,"priced":12,"sum":1.2}` + "\n"
		if got := r.finish(program, "settle", "2027-03").out.String(); got != want {
			t.Errorf("%s settles with %q, want %q", program, got, want)
		}
	}
	r.auditOffers()
}

// offerCounts returns the count in each parcel's record by its key, or nil if they cannot be read now.
func (r *recipes) offerCounts() map[string]int {
	counts := map[string]int{}
	for item, err := range r.c.List(r.T.Context(), client.ListOptions{Prefix: "parcels/"}) {
		var p struct{ Offers int }
		if cmp.Or(err, item.JSON(&p)) != nil {
			return nil
		}
		counts[item.Key] = p.Offers
	}
	return counts
}

// awaitOffers waits until each parcel is offered once more.
func (r *recipes) awaitOffers(parcels int) {
	var before map[string]int
	r.eventually("the parcels are read", func() bool {
		before = r.offerCounts()
		return len(before) == parcels
	})
	r.eventually("each parcel is offered again", func() bool {
		now := r.offerCounts()
		for key, count := range before {
			if now[key] <= count {
				return false
			}
		}
		return true
	})
}

// auditOffers requires that each journal has exactly the offers that its record counts, between the two scans.
func (r *recipes) auditOffers() {
	counts := r.offerCounts()
	if counts == nil {
		r.T.Error("the parcels cannot be read")
	}
	for key, count := range counts {
		want := []string{"created", "scan s1"}
		for i := range count {
			want = append(want, fmt.Sprint("offer ", i+1))
		}
		want = append(want, "scan s2")
		var got []string
		journal := "parcel-events/" + strings.TrimPrefix(key, "parcels/") + "/"
		for item, err := range r.c.List(r.T.Context(), client.ListOptions{Prefix: journal}) {
			var e struct{ ID string }
			if err := cmp.Or(err, item.JSON(&e)); err != nil {
				r.T.Error(err)
			}
			got = append(got, e.ID)
		}
		if !slices.Equal(got, want) {
			r.T.Errorf("%s has the events %q, want %q", key, got, want)
		}
	}
}
