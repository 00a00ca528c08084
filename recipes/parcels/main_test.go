package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/tier"
)

func TestMain(m *testing.M) { os.Exit(fleet.Main(m)) }

const (
	creation = "create DE/1 c7 HAM 2999-01-01T00:00:00Z"
	delivery = "scan DE/1 s9 delivered BRE 2001-01-01T00:00:00Z" // the handheld's clock is wrong
)

// depot runs the commands of the recipe against nodes in memory.
type depot struct {
	carrier
	t *testing.T
}

func newDepot(t *testing.T) *depot {
	t.Helper()
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	c, err := client.New(client.Config{Nodes: cluster.Addrs(), ReadTimeout: time.Minute, WriteTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return &depot{newCarrier(c), t}
}

// do runs commands, and returns what they print. One that begins with "!" must be refused.
func (d *depot) do(commands ...string) string {
	d.t.Helper()
	var out strings.Builder
	for _, command := range commands {
		var want error
		command, refused := strings.CutPrefix(command, "!")
		if refused {
			want = errRefused
		}
		if err := run(d.t.Context(), d.carrier, &out, strings.Split(command, " ")); !errors.Is(err, want) {
			d.t.Errorf("%s: got %v, want %v", command, err, want)
		}
	}
	return out.String()
}

func (d *depot) find(command string) (parcels []parcel) {
	d.t.Helper()
	for line := range strings.Lines(d.do(command)) {
		var p parcel
		if err := json.Unmarshal([]byte(line), &p); err != nil {
			d.t.Fatal(err)
		}
		parcels = append(parcels, p)
	}
	return parcels
}

func (d *depot) wantKeys(prefix string, want int) {
	d.t.Helper()
	if got, err := d.c.Count(d.t.Context(), prefix); got != want || err != nil {
		d.t.Errorf("%s has %d keys, want %d: %v", prefix, got, want, err)
	}
}

func (d *depot) sweepAt(at time.Time, retention time.Duration) {
	d.t.Helper()
	if err := d.sweep(d.t.Context(), at, retention); err != nil {
		d.t.Error(err)
	}
}

// notifyUntil runs a worker until it has counted so many events of a kind.
func (d *depot) notifyUntil(kind, count string) {
	ctx, stop := context.WithCancel(d.t.Context())
	stopped := make(chan error)
	go func() { stopped <- notify(ctx, d.carrier, io.Discard) }()
	(&fleet.Fleet{T: d.t}).Eventually("the events are handled", func() bool {
		item, _ := d.c.Get(ctx, notices+kind)
		return string(item.Value) == count
	})
	stop()
	<-stopped
}

func TestScansCountOnceInAnyOrder(t *testing.T) {
	early, late := "scan DE/1 s1 sorted HAM 2001-01-01T08:00:00Z", "scan DE/1 s2 loaded KIE 2001-01-01T09:00:00Z"
	for name, c := range map[string]struct {
		scans  []string
		query  string
		events int
	}{
		"in order":               {[]string{early, late}, "depot KIE loaded", 3},
		"late":                   {[]string{late, early}, "depot KIE loaded", 3},
		"twice":                  {[]string{early, late, early, creation, late}, "depot KIE loaded", 3},
		"a delivery wins":        {[]string{late, delivery}, "depot BRE delivered", 3},
		"and stays":              {[]string{delivery, late}, "depot BRE delivered", 3},
		"a number has one owner": {[]string{"!create DE/1 c8 KIE 2999-01-01T00:00:00Z"}, "depot HAM created", 1},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDepot(t)
			d.do(creation)
			d.do(c.scans...)
			if found := d.find(c.query); len(found) != 1 || found[0].Number != "DE/1" {
				t.Errorf("%s finds %v", c.query, found)
			}
			d.wantKeys("index/", 3)
			d.wantKeys("parcel-events/{DE%2F1}/", c.events)
		})
	}
}

func TestBadRequestsChangeNothing(t *testing.T) {
	d := newDepot(t)
	d.do("!"+delivery, "!show DE/1", "!create DE/1 c7 HAM tomorrow", "!create  c7 HAM 2999-01-01T00:00:00Z",
		"!create \xff c7 HAM 2999-01-01T00:00:00Z", "!sweep -1", "!sweep", "!fill ", "!")
	d.wantKeys("", 0)
	d.do(creation, "!scan DE/1 s1 created HAM 2001-01-01T08:00:00Z", "!scan DE/1 s1 sorted HAM 2001-01-01T08:00:00+01:00",
		"!scan DE/1 s1 sorted HAM 0000-01-01T08:00:00Z")
	d.wantKeys("parcel-events/{DE%2F1}/", 1)
}

func TestLostOutputIsAnError(t *testing.T) {
	d := newDepot(t)
	d.do(creation)
	reader, out := io.Pipe()
	_ = reader.Close()
	for _, command := range []string{"show DE/1", "depot HAM created", "customer c7"} {
		if err := run(t.Context(), d.carrier, out, strings.Fields(command)); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("%s: got %v", command, err)
		}
	}
}

func TestQueriesPageInBothDirections(t *testing.T) {
	const parcels = 51 // one more than a page
	d := newDepot(t)
	for i := range parcels {
		d.do(fmt.Sprintf("create %02d c7 HAM 2999-01-01T00:00:00Z", i))
	}
	oldest, newest := d.find("depot HAM created"), d.find("customer c7")
	if len(oldest) != parcels || len(newest) != parcels {
		t.Fatalf("found %d and %d parcels", len(oldest), len(newest))
	}
	for i := range parcels {
		if want := fmt.Sprintf("%02d", i); oldest[i].Number != want || newest[parcels-1-i].Number != want {
			t.Errorf("parcel %s is %s at the depot, and %s for the customer", want, oldest[i].Number, newest[parcels-1-i].Number)
		}
	}
}

func TestOverdueParcelEscalatesOnce(t *testing.T) {
	d := newDepot(t)
	d.do(creation, "create DE/2 c7 HAM 2999-01-01T00:00:00Z", "scan DE/2 s1 delivered BRE 2001-01-01T00:00:00Z")
	deadline := time.Date(2999, 1, 1, 0, 0, 0, 0, time.UTC)
	d.sweepAt(deadline, 0)
	d.wantKeys("parcel-events/{DE%2F1}/", 1)
	d.sweepAt(deadline.Add(time.Second), 0)
	for _, number := range []string{"DE/1", "DE/2"} { // a slower sweeper has listed both
		if err := d.escalate(t.Context(), number, deadline.Add(time.Second)); err != nil {
			t.Error(err)
		}
	}
	d.wantKeys("parcel-events/{DE%2F1}/", 2)
	if !d.find("show DE/1")[0].Escalated || d.find("show DE/2")[0].Escalated {
		t.Error(d.do("customer c7"))
	}
}

func TestRetentionRemovesParcelWithItsJournal(t *testing.T) {
	d := newDepot(t)
	d.do(creation, delivery)
	tomorrow := time.Now().Add(24 * time.Hour)
	d.sweepAt(tomorrow, 0) // nobody was notified yet
	d.wantKeys("parcel-events/", 3)
	d.notifyUntil(delivered, "1")
	d.sweepAt(tomorrow, 48*time.Hour)
	d.wantKeys("parcel-events/", 3)

	// A sweeper has deleted the journal and has died. Then a late scan arrives.
	if _, err := d.c.DeleteJournal(t.Context(), "parcel-events/{DE%2F1}", client.DeleteJournalOptions{Positions: []string{positions}}); err != nil {
		t.Fatal(err)
	}
	if err := d.remove(t.Context(), "DE/1", time.Now().Add(-time.Hour)); err != nil { // a slow sweeper has listed an older parcel of this number
		t.Error(err)
	}
	d.do(delivery, "scan DE/1 s1 sorted HAM 2001-01-01T08:00:00Z")
	d.sweepAt(tomorrow, 0)
	d.wantKeys("parcel-events/", 2)
	d.do("show DE/1")

	d.notifyUntil("sorted", "1")
	d.sweepAt(tomorrow, 0)
	for _, prefix := range []string{"parcels/", "index/", "parcel-events/", positions + "{"} {
		d.wantKeys(prefix, 0)
	}
}

// TestSaveIsOneLogEntry creates parcels, and then changes two of their three index keys.
func TestSaveIsOneLogEntry(t *testing.T) {
	tier.Search(t)
	f, c := fleet.StartCluster(t, 1, "--partitions", "64")
	d := &depot{newCarrier(c), t}
	entries := func() (sum, partitions int) {
		for line := range strings.Lines(f.Nodes[0].Metrics()) {
			var partition, index int
			if _, err := fmt.Sscanf(line, `ringkv_partition_applied_index{partition="%d"} %d`, &partition, &index); err == nil {
				sum += index
				partitions++
			}
		}
		return sum, partitions
	}
	const parcels = 20
	round := 0
	// A new cluster also logs entries of its own. They only add to the count, so a round without them shows the cost of a save.
	f.Eventually("each save is one entry", func() bool {
		round++
		before, partitions := entries()
		for i := range parcels {
			d.do(fmt.Sprintf("create %d-%d c7 HAM 2999-01-01T00:00:00Z", round, i), fmt.Sprintf("scan %d-%d s1 delivered BRE 2001-01-01T00:00:00Z", round, i))
		}
		after, _ := entries()
		t.Logf("%d saves made %d entries in %d partitions", 2*parcels, after-before, partitions)
		return after-before == 2*parcels && partitions == 64
	})
	d.wantKeys("index/", 3*parcels*round)
}
