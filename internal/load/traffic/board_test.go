package traffic

import (
	"fmt"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func from(b *Board, token string) *Request { return &Request{Board: b, Sender: Sender{Token: token}} }

func TestNames(t *testing.T) {
	for want, s := range map[string]Sender{
		"shop":              {Token: "shop", Addr: "10.0.0.1:4711"},
		"10.0.0.1":          {Addr: "10.0.0.1:4711"},
		"2001:db8::1":       {Addr: "[2001:db8::1]:4711"},
		"operator@10.0.0.1": {Token: "operator", Shared: true, Addr: "10.0.0.1:4711"},
		"unknown":           {},
	} {
		if got := s.Name(); got != want {
			t.Errorf("%+v is called %q, want %q", s, got, want)
		}
	}
}

func TestQuietNodeCountsExactlyAndForgets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBoard()
		for range 25 {
			time.Sleep(time.Second)
			from(b, "cron").Count()
		}
		time.Sleep(time.Second - time.Nanosecond)
		if got := b.Clients(5)["cron"].Requests; math.Abs(got-1) > 1e-6 {
			t.Errorf("%v requests a second, want 1", got)
		}
		time.Sleep(10 * time.Second)
		if got := b.Clients(5); len(got) > 0 {
			t.Errorf("after 10 s of silence: %v", got)
		}
	})
}

// Among 200,000 clients with one request each, one with many small requests and one with a single large one keep their figures.
func TestBusyClientsStandOutOfAnyNumber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const writers, each = 4, 50_000
		b := NewBoard()
		from(b, "lister").Used(Keys{Listed: 1000, Pages: 1})
		var all sync.WaitGroup
		for w := range writers {
			all.Go(func() {
				for i := range each {
					from(b, fmt.Sprint(w, "-", i)).Count()
					from(b, "noisy").Count()
				}
			})
		}
		all.Wait()
		from(b, "lister").Used(Keys{Listed: 1000, Pages: 1})
		if n := len(b.tallies[0]); n > maxClients {
			t.Errorf("the board keeps %d clients", n)
		}
		got := b.Clients(2)
		if names := fmt.Sprint(got.Busiest()); names != "[noisy lister]" || got["lister"].Keys != 2000 {
			t.Errorf("the busiest are %s: %v", names, got)
		}
		for _, name := range []string{"noisy", Others} { // a tenth is eleven standard deviations
			if n := got[name].Requests; math.Abs(n/(writers*each)-1) > 0.1 {
				t.Errorf("%q has %v requests, want about %d", name, n, writers*each)
			}
		}
	})
}
