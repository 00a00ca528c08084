package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// noon plus n minutes is the stamp of entry n of stampedJournal.
var noon = time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)

func minute(n int64) time.Time { return noon.Add(time.Duration(n) * time.Minute) }

// stampedJournal writes an adopted journal with the entries up to last for which keep is true.
func (m *market) stampedJournal(key string, last int64, keep func(int64) bool) {
	t := managedTxn().PutAs(key, keyformat.AdoptedID.CounterType(), fmt.Append(nil, last)).Put(client.EntryKey(key, 2)+"/note", nil)
	for n := int64(1); n <= last; n++ {
		if keep(n) {
			t.PutJSON(client.EntryKey(key, n), map[string]any{"at": minute(n)})
		}
	}
	m.commit(t)
}

func TestTrim(t *testing.T) {
	const key = "ledger/{1}"
	type (
		options = client.TrimOptions
		result  = client.TrimResult
	)
	keep := options{Keep: 1}
	for name, test := range map[string]struct {
		opts   options
		groups []string // the positions of the groups "a/" and "b/"
		want   result
		err    error
	}{
		"before":         {opts: options{Before: 300}, want: result{Deleted: 299, Before: 300}},
		"beyond the end": {opts: options{Before: 9000, NoConsumers: true}, want: result{Deleted: 599, Before: 600}},
		"keep":           {opts: options{Keep: 10}, want: result{Deleted: 590, Before: 591}},
		"keep all":       {opts: options{Keep: 9000}, want: result{Before: 1}},
		"older than":     {opts: options{OlderThan: minute(7), Stamp: "at"}, want: result{Deleted: 6, Before: 7}},
		"dry run":        {opts: options{Keep: 1, DryRun: true}, want: result{Deleted: 599, Before: 600}},
		"slowest group":  {opts: keep, groups: []string{"50@0", "9@0"}, want: result{Deleted: 8, Before: 9, HeldBy: "b/"}},
		"unnamed group": {
			opts: options{Keep: 1, Positions: []string{"a/"}}, groups: []string{"50@0", "9@0"}, want: result{Deleted: 8, Before: 9, HeldBy: "b/"},
		},
		"no position":       {opts: keep, groups: []string{"", "9@0"}, want: result{Before: 1, HeldBy: "a/"}},
		"before entry 1":    {opts: keep, groups: []string{"9@0", "0@0"}, want: result{Before: 1, HeldBy: "b/"}},
		"lower counter":     {opts: keep, groups: []string{"9@0", "601@0"}, err: client.ErrJournalChanged},
		"other journal":     {opts: keep, groups: []string{"9@0", "9@f00d"}, err: client.ErrJournalChanged},
		"stopped":           {opts: keep, groups: []string{"9@0", "9@changed"}, err: client.ErrJournalChanged},
		"old group":         {opts: keep, groups: []string{"50@0", "9.0"}, want: result{Deleted: 8, Before: 9, HeldBy: "b/"}},
		"old start":         {opts: keep, groups: []string{"9@0", "start"}, want: result{Before: 1, HeldBy: "b/"}},
		"old lower counter": {opts: keep, groups: []string{"9@0", "601.0"}, err: client.ErrJournalChanged},
		"old other version": {opts: keep, groups: []string{"9@0", "9.99999"}, err: client.ErrJournalChanged},
		"bad position":      {opts: keep, groups: []string{"9@0", "9"}, err: client.ErrInvalid},
		"empty group":       {opts: options{Keep: 1, Positions: []string{""}}, err: client.ErrInvalid},
		"no bound":          {err: client.ErrInvalid},
		"two bounds":        {opts: options{Keep: 1, Before: 5}, err: client.ErrInvalid},
		"negative":          {opts: options{Keep: -1}, err: client.ErrInvalid},
		"no stamp":          {opts: options{OlderThan: minute(7)}, err: client.ErrInvalid},
		"other stamp":       {opts: options{OlderThan: minute(7), Stamp: "time"}, err: client.ErrInvalid},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			m := newMarket(t)
			m.c = m.c.WithPrefix("team/")
			m.stampedJournal(key, 600, func(int64) bool { return true })
			for i, position := range test.groups {
				m.placeGroup("ab"[i:i+1]+"/", position)
			}
			got, err := m.c.Trim(t.Context(), key, test.opts)
			if !errors.Is(err, test.err) || err == nil && got != test.want {
				t.Errorf("got %+v, %v; want %+v, %v", got, err, test.want, test.err)
			}
			left := 601 - int(test.want.Deleted) // with the note
			if test.opts.DryRun {
				left = 601
			}
			if n, err := m.c.Count(t.Context(), key+"/"); n != left || err != nil {
				t.Errorf("%d keys are left, want %d: %v", n, left, err)
			}
		})
	}
}

// Whoever may append chooses the members of an entry. Old times in new entries must not make Trim delete the recent ones before them.
func TestTrimKeepsRecentEntriesBeforeBackdatedOnes(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		const key = "ledger/{1}"
		m := newMarket(t)
		m.stampedJournal(key, 9, func(int64) bool { return true })
		for range 12 {
			m.commit(client.NewTxn().AppendJSON(key, map[string]any{"at": minute(0)}))
		}
		got, err := m.c.Trim(t.Context(), key, client.TrimOptions{OlderThan: minute(4), Stamp: "at", NoConsumers: true})
		if want := (client.TrimResult{Deleted: 3, Before: 4}); got != want || err != nil {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	})
}

// An append to an unmarked counter fails the first step, and marks the counter. Further appends fail no step.
func TestTrimGoesOnBesideAppends(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.stampedJournal(retained, 600, everyEntry)
		m.commit(managedTxn().Put(retained, []byte("600")))
		var appending atomic.Bool
		m.cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == api.PathTxn && !appending.Swap(true) {
				m.append("{1}", 1)
				appending.Store(false)
			}
			return false
		})
		if got, err := m.c.Trim(t.Context(), retained, client.TrimOptions{Keep: 1}); got.Deleted != 600 || err != nil {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

func TestTrimEndsAtACounterThatNodesDoNotTakeForANumber(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.append("{1}", 7)
		m.commit(managedTxn().PutAs(retained, keyformat.AdoptedID.CounterType(), []byte("007")))
		if _, err := m.c.Trim(t.Context(), retained, client.TrimOptions{Keep: 1}); !errors.Is(err, client.ErrConditionFailed) {
			t.Errorf("got %v", err)
		}
	})
}

// Two groups of different speeds consume growing journals, while their workers restart and two programs trim as much as they may.
func TestTrimBesideGroupsLosesNoEntry(t *testing.T) {
	for s := range seed.Series(t, 4) {
		testnet.Run(t, fmt.Sprint(s), func(t *testing.T) {
			const journals = 6
			m, rng := newMarket(t), seed.New(s, "trim")
			someName := func() string { return fmt.Sprintf("{%d}", rng.IntN(journals)) }
			m.fill(journals, 1)
			startWorker := func(group string, slowest time.Duration) func() {
				g := client.Group{Journals: "ledger/", Positions: group + "/at/", Concurrency: 2}
				return m.start(m.newClient(), g, func(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
					time.Sleep(seed.N(rng, slowest))
					tx.Add(group+"/"+e.Name, 1, client.AtLeast(e.Position.Number), client.AtMost(e.Position.Number))
					return nil
				})
			}
			var tasks sync.WaitGroup
			repeat := func(step func()) {
				tasks.Go(func() {
					for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(seed.N(rng, 100*time.Millisecond)) {
						step()
					}
				})
			}
			repeat(func() { m.append(someName(), 1+rng.IntN(8)) })
			for group, slowest := range map[string]time.Duration{"fast": time.Millisecond, "slow": 80 * time.Millisecond} {
				startWorker(group, slowest)
				repeat(func() {
					defer startWorker(group, slowest)()
					time.Sleep(seed.N(rng, time.Second))
				})
			}
			var deleted, held atomic.Int64
			time.Sleep(time.Second) // until both groups are active
			for range 2 {
				repeat(func() {
					r, err := m.c.Trim(t.Context(), "ledger/"+someName(), client.TrimOptions{Keep: 1})
					if err != nil {
						t.Error(err)
					}
					deleted.Add(r.Deleted)
					if r.HeldBy != "" {
						held.Add(1)
					}
				})
			}
			tasks.Wait()
			time.Sleep(time.Minute)
			for name := range m.fill(journals, 0) {
				if last, fast, slow := m.number("ledger/"+name), m.number("fast/"+name), m.number("slow/"+name); fast != last || slow != last {
					t.Errorf("of the %d entries of %s, the groups have handled %d and %d", last, name, fast, slow)
				}
			}
			m.wantReported()
			if deleted.Load() == 0 || held.Load() == 0 {
				t.Errorf("trims have deleted %d entries, and groups have held back %d trims", deleted.Load(), held.Load())
			}
		})
	}
}

func TestSeekFindsWhatAScanFinds(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m, rng := newMarket(t), seed.Rand(t)
		for i := range 30 {
			key, last, density := fmt.Sprintf("log/{%d}", i), rng.Int64N(12), rng.Float64()*1.5
			kept := make(map[int64]bool)
			m.stampedJournal(key, last, func(n int64) bool {
				kept[n] = rng.Float64() < density
				return kept[n]
			})
			for at := range last + 2 {
				first := min(max(at, 1), last+1)
				for first <= last && !kept[first] {
					first++
				}
				want := client.JournalPosition{Number: first - 1}
				if first == 1 {
					want = client.JournalStart()
				}
				if got, err := m.c.Seek(t.Context(), key, "at", minute(at)); got != want || err != nil {
					t.Errorf("minute %d of %v: got %v, %v; want %v", at, kept, got, err, want)
				}
			}
		}
		m.append("{plain}", 1)
		if _, err := m.c.Seek(t.Context(), "ledger/{plain}", "at", noon); !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), "name the stamp") {
			t.Errorf("got %v for entries without a stamp", err)
		}
	})
}
