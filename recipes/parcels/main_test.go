package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

func TestMain(m *testing.M) { os.Exit(fleet.Main(m)) }

const (
	creation = "create DE/1 c7 HAM 2999-01-01T00:00:00Z"
	delivery = "scan DE/1 s9 delivered BRE 2001-01-01T00:00:00Z" // the handheld's clock is wrong
)

// depot runs the commands of the recipe against nodes in memory.
type depot struct {
	carrier
	t      *testing.T
	nodes  []string
	node   *clienttest.Node
	python string // the interpreter, if parcels.py runs the commands
}

// inBothLanguages runs a test with the recipe in Go, and again with the one in Python. The cluster has no indexes yet.
func inBothLanguages(t *testing.T, test func(*testing.T, *depot)) {
	t.Run("Go", func(t *testing.T) { test(t, newDepot(t)) })
	t.Run("Python", func(t *testing.T) {
		tier.Search(t) // each command starts an interpreter
		python, err := exec.LookPath("python3")
		if err != nil && os.Getenv("CI") == "" {
			t.Skip(err)
		}
		_, statErr := os.Stat("../../api/python/ringkv.py") // the cache of go test notices only the files that the test touches
		_, recipeErr := os.Stat("parcels.py")
		if err := errors.Join(err, statErr, recipeErr); err != nil {
			t.Fatal(err)
		}
		d := newDepot(t)
		d.python = python
		test(t, d)
	})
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
	if err := c.CreateGroup(t.Context(), client.Group{Journals: journals, Positions: positions}); err != nil { // as the first "notify" does
		t.Fatal(err)
	}
	return &depot{carrier: carrier{c}, t: t, nodes: cluster.Addrs(), node: cluster.Nodes[0]}
}

// inGo returns a depot for the same cluster whose commands start no process. Tests prepare and inspect their parcels with it.
func (d *depot) inGo() *depot { return &depot{carrier: d.carrier, t: d.t} }

// runPython returns what the interpreter has written to stderr as an error, which is errRefused for exit code 3.
func (d *depot) runPython(ctx context.Context, out io.Writer, args ...string) error {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, d.python, append([]string{"-B"}, args...)...)
	cmd.Env = append(os.Environ(), "PYTHONPATH=../../api/python", "RINGKV_NODES="+strings.Join(d.nodes, ","))
	cmd.Stdout, cmd.Stderr = out, &stderr
	err := cmd.Run()
	switch {
	case cmd.ProcessState.ExitCode() == 3:
		return fmt.Errorf("%w: %s", errRefused, &stderr)
	case err != nil:
		return fmt.Errorf("%w: %s", err, &stderr)
	case stderr.Len() > 0:
		return errors.New(stderr.String())
	}
	return nil
}

// try runs one command, and returns what it prints.
func (d *depot) try(ctx context.Context, command string) (string, error) {
	var (
		out strings.Builder
		err error
	)
	if args := strings.Split(command, " "); d.python != "" {
		err = d.runPython(ctx, &out, append([]string{"parcels.py"}, args...)...)
	} else {
		err = run(ctx, d.carrier, &out, args)
	}
	return out.String(), err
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
		printed, err := d.try(d.t.Context(), command)
		out.WriteString(printed)
		if !errors.Is(err, want) {
			d.t.Errorf("%s: got %v, want %v", command, err, want)
		}
	}
	return out.String()
}

func (d *depot) find(command string) []parcel {
	d.t.Helper()
	return d.parse(d.do(command))
}

func (d *depot) parse(output string) (parcels []parcel) {
	d.t.Helper()
	for line := range strings.Lines(output) {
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

// write commits a transaction of another program.
func (d *depot) write(txn *client.Txn) {
	d.t.Helper()
	if _, err := d.c.Transact(d.t.Context(), txn); err != nil {
		d.t.Fatal(err)
	}
}

func (d *depot) record(number string) client.Item {
	d.t.Helper()
	item, err := d.c.Get(d.t.Context(), records+tag(number))
	if err != nil {
		d.t.Fatal(err)
	}
	return item
}

// call runs a statement with the Python recipe's names and a client kv.
func (d *depot) call(format string, args ...any) error {
	return d.runPython(d.t.Context(), io.Discard, "-c", "from parcels import *\nwith ringkv.Client() as kv: "+fmt.Sprintf(format, args...))
}

// trySweep sweeps once, and returns what the sweep reports.
func (d *depot) trySweep(at time.Time, retention time.Duration) error {
	if d.python != "" {
		return d.call("sweep(kv, stored_time(%q), timedelta(seconds=%f))", at.Format(time.RFC3339), retention.Seconds())
	}
	return d.sweep(d.t.Context(), at, retention)
}

func (d *depot) sweepAt(at time.Time, retention time.Duration) {
	d.t.Helper()
	if err := d.trySweep(at, retention); err != nil {
		d.t.Error(err)
	}
}

// escalateLate and removeLate act like a slow sweeper, whose query has returned item.
func (d *depot) escalateLate(item client.Item) error {
	if d.python != "" {
		return d.call("escalate(kv, ringkv.Item(%q, b%q, %d))", item.Key, item.Value, item.Version)
	}
	return d.escalate(d.t.Context(), item)
}

func (d *depot) removeLate(item client.Item, due time.Time) error {
	if d.python != "" {
		return d.call("remove(kv, ringkv.Item(%q, b%q, %d), stored_time(%q))", item.Key, item.Value, item.Version, due.Format(time.RFC3339))
	}
	return d.remove(d.t.Context(), item, due)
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
			d.do("create-indexes", creation)
			d.do(c.scans...)
			if found := d.find(c.query); len(found) != 1 || found[0].Number != "DE/1" {
				t.Errorf("%s finds %v", c.query, found)
			}
			d.wantKeys("parcel-events/{DE%2F1}/", c.events)
		})
	}
}

func TestBadRequestsChangeNothing(t *testing.T) {
	d := newDepot(t)
	d.do("!"+delivery, "!show DE/1", "!create DE/1 c7 HAM tomorrow", "!create  c7 HAM 2999-01-01T00:00:00Z",
		"!create \xff c7 HAM 2999-01-01T00:00:00Z", "!sweep -1", "!sweep", "!customer ", "!")
	d.wantKeys("", 2) // those of the group
	d.do(creation, "!scan DE/1 s1 created HAM 2001-01-01T08:00:00Z", "!scan DE/1 s1 sorted HAM 2001-01-01T08:00:00+01:00",
		"!scan DE/1 s1 sorted HAM 0000-01-01T08:00:00Z")
	d.wantKeys("parcel-events/{DE%2F1}/", 1)
}

func TestLostOutputIsAnError(t *testing.T) {
	d := newDepot(t)
	d.do("create-indexes", creation)
	reader, out := io.Pipe()
	_ = reader.Close()
	for _, command := range []string{"show DE/1", "depot HAM created", "customer c7"} {
		if err := run(t.Context(), d.carrier, out, strings.Fields(command)); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("%s: got %v", command, err)
		}
	}
}

func TestQueriesPageInBothDirections(t *testing.T) {
	const parcels = 501 // one more than a page
	d := newDepot(t)
	d.do("create-indexes")
	for i := range parcels {
		d.do(fmt.Sprintf("create %03d c7 HAM 2999-01-01T00:00:00Z", i))
	}
	oldest, newest := d.find("depot HAM created"), d.find("customer c7")
	if len(oldest) != parcels || len(newest) != parcels {
		t.Fatalf("found %d and %d parcels", len(oldest), len(newest))
	}
	for i := range parcels {
		if want := fmt.Sprintf("%03d", i); oldest[i].Number != want || newest[parcels-1-i].Number != want {
			t.Errorf("parcel %s is %s at the depot, and %s for the customer", want, oldest[i].Number, newest[parcels-1-i].Number)
		}
	}
}

func TestMissingIndexNamesItsCommand(t *testing.T) {
	inBothLanguages(t, func(t *testing.T, d *depot) {
		ctx, cancel := context.WithTimeout(t.Context(), fleet.Patience) // for a sweep that does not end
		defer cancel()
		for _, command := range []string{"customer c7", "sweep 90", "dispatch 600"} {
			if _, err := d.try(ctx, command); !strings.Contains(fmt.Sprint(err), "create-indexes") || ctx.Err() != nil {
				t.Errorf("%s: got %v", command, err)
			}
		}
		d.do("create-indexes")
		d.inGo().do("create-indexes", "customer c7") // the definitions are the same in both languages
	})
}

func TestOverdueParcelEscalatesOnce(t *testing.T) {
	inBothLanguages(t, func(t *testing.T, d *depot) {
		g := d.inGo()
		g.do("create-indexes")
		for _, state := range []string{created, "sorted", "loaded", delivered} {
			g.do("create " + state + " c7 HAM 2999-01-01T00:00:00Z")
		}
		stale := []client.Item{d.record(created), d.record(delivered)}
		for _, state := range []string{"sorted", "loaded", delivered} {
			g.do("scan " + state + " s1 " + state + " BRE 2001-01-01T00:00:00Z")
		}
		deadline := time.Date(2999, 1, 1, 0, 0, 0, 0, time.UTC)
		d.sweepAt(deadline, 0)
		d.wantKeys("parcel-events/{created}/", 1)
		d.sweepAt(deadline.Add(time.Second), 0)
		for _, item := range stale {
			if err := d.escalateLate(item); err != nil {
				t.Error(err)
			}
		}
		d.sweepAt(deadline.Add(time.Second), 0)
		for state, events := range map[string]int{created: 2, "sorted": 3, "loaded": 3, delivered: 2} {
			d.wantKeys(journals+tag(state)+"/", events)
			if p := g.find("show " + state)[0]; p.Escalated == (state == delivered) {
				t.Errorf("got %+v", p)
			}
		}
	})
}

func TestRetentionRemovesParcelWithItsJournal(t *testing.T) {
	inBothLanguages(t, func(t *testing.T, d *depot) {
		g := d.inGo()
		g.do("create-indexes", creation, delivery)
		tomorrow := time.Now().Add(24 * time.Hour)
		d.sweepAt(tomorrow, 0) // nobody was notified yet
		d.wantKeys(journals, 3)
		d.wantKeys(records, 1)
		d.notifyUntil(delivered, "1")
		d.sweepAt(tomorrow, 48*time.Hour)
		d.wantKeys(journals, 3)

		// A sweeper has deleted the journal and has died. Another has found the record before its last change. Then a late scan arrives.
		opts := client.DeleteJournalOptions{Positions: []string{positions}}
		if _, err := d.c.DeleteJournal(t.Context(), "parcel-events/{DE%2F1}", opts); err != nil {
			t.Fatal(err)
		}
		stale := d.record("DE/1")
		d.write(client.NewTxn().Patch(stale.Key, map[string]any{"note": "keep"}))
		if err := d.removeLate(stale, tomorrow); err != nil {
			t.Error(err)
		}
		g.do(delivery, "scan DE/1 s1 sorted HAM 2001-01-01T08:00:00Z")
		d.sweepAt(tomorrow, 0)
		d.wantKeys(journals, 2)
		g.do("show DE/1")

		d.notifyUntil("sorted", "1")
		d.sweepAt(tomorrow, 0)
		for _, prefix := range []string{records, journals, positions + "{"} {
			d.wantKeys(prefix, 0)
		}
	})
}

func TestSaveKeepsFieldsThatTheStructLacks(t *testing.T) {
	const coupon = `"coupon":{"code":"VIP","rate":0.10,"id":123456789012345678901234567890}`
	inBothLanguages(t, func(t *testing.T, d *depot) {
		d.inGo().do("create-indexes", "create A c7 HAM 2001-01-01T00:00:00Z")
		d.write(client.NewTxn().Patch("parcels/{A}", json.RawMessage("{"+coupon+"}")))
		d.do("scan A s1 sorted BRE 2001-01-01T00:00:00Z")
		d.sweepAt(time.Now(), time.Hour)
		found := d.do("depot BRE sorted")
		if !strings.Contains(found, coupon) || !d.parse(found)[0].Escalated {
			t.Errorf("after a scan and an escalation the search prints %q", found)
		}
	})
}

// Support corrects parcels by hand, and makes mistakes such as "yes" for true.
func TestOneDamagedParcelStopsNoOtherEscalation(t *testing.T) {
	inBothLanguages(t, func(t *testing.T, d *depot) {
		g := d.inGo()
		g.do("create-indexes", "create A c7 HAM 2001-01-01T00:00:00Z", "create C c7 HAM 2001-01-03T00:00:00Z")
		edits := map[string][2]string{
			"B":        {`"escalated":false`, `"escalated":"yes"`},
			"deadline": {`"2001-01-02T00:00:00Z"`, `"soon"`},
			"updated":  {`"updated":"`, `"updated":"on `},
			"scans":    {`"scans":[]`, `"scans":7`},
			"copy":     {`"number":"copy"`, `"number":"A"`},
			"syntax":   {`}`, `,}`},
			"repeated": {`"state":`, `"state":"lost","state":`},
		}
		for number, edit := range edits {
			g.do("create " + number + " c7 HAM 2001-01-02T00:00:00Z")
			item := d.record(number)
			d.write(client.NewTxn().Put(item.Key, []byte(strings.Replace(string(item.Value), edit[0], edit[1], 1))))
		}
		g.do("create journal c7 HAM 2001-01-02T00:00:00Z")
		d.write(client.NewTxn(client.Managed()).Put("parcel-events/{journal}", []byte("no counter")))

		report := fmt.Sprint(d.trySweep(time.Now(), time.Hour))
		t.Log(report)
		for _, number := range []string{"A", "C"} {
			if !g.find("show " + number)[0].Escalated {
				t.Errorf("parcel %s is overdue, and not escalated", number)
			}
			d.wantKeys(journals+tag(number)+"/", 2)
		}
		if !strings.Contains(report, "parcel-events/{journal}") {
			t.Error("the sweep does not report the damaged journal")
		}
		for number := range edits {
			if !strings.Contains(report, records+tag(number)) {
				t.Errorf("the sweep does not report parcel %s", number)
			}
		}

		d.write(client.NewTxn().Patch("parcels/{B}", map[string]any{"escalated": false}))
		if report := fmt.Sprint(d.trySweep(time.Now(), time.Hour)); strings.Contains(report, "{B}") || !g.find("show B")[0].Escalated {
			t.Errorf("the corrected parcel is not escalated: %s", report)
		}
	})
}

// An absent field makes no misfit, but it hides its record from the queries for deadlines and retention.
func TestSweepReportsParcelsThatLackAField(t *testing.T) {
	inBothLanguages(t, func(t *testing.T, d *depot) {
		g := d.inGo()
		g.do("create-indexes")
		states := map[string]string{"state": created, "escalated": "sorted", "deadline": "loaded", "updated": delivered}
		for field, state := range states {
			g.do("create " + field + " c7 HAM 2001-01-01T00:00:00Z")
			d.write(client.NewTxn().Patch(records+tag(field), map[string]any{"state": state}))
			d.write(client.NewTxn().Patch(records+tag(field), map[string]any{field: nil}))
		}
		report := fmt.Sprint(d.trySweep(time.Now(), time.Hour))
		for field := range states {
			if strings.Count(report, records+tag(field)) != 1 {
				t.Errorf("the sweep does not report the parcel without %q once: %s", field, report)
			}
		}
	})
}

func TestOneDamagedParcelHidesNoOther(t *testing.T) {
	inBothLanguages(t, func(t *testing.T, d *depot) {
		d.inGo().do("create-indexes", "create A c7 HAM 2999-01-01T00:00:00Z", "create B c7 HAM 2999-01-01T00:00:00Z",
			"create C c7 HAM 2999-01-01T00:00:00Z")
		d.write(client.NewTxn().
			Patch("parcels/{A}", map[string]any{"since": "2001-01-01T09:00:00.5+01:00"}). // no damage
			Patch("parcels/{B}", map[string]any{"since": "yesterday"}))                   // a misfit, which comes first
		for command, want := range map[string][]string{
			"depot HAM created": {"A", "C"},
			"show B":            nil,
			"scan B s1 sorted BRE 2001-01-01T00:00:00Z": nil,
		} {
			out, err := d.try(t.Context(), command)
			var got []string
			for _, p := range d.parse(out) {
				got = append(got, p.Number)
			}
			if !slices.Equal(got, want) || !errors.Is(err, errRefused) || !strings.Contains(err.Error(), "parcels/{B}") {
				t.Errorf("%s finds %q, want %q and the damaged key: %v", command, got, want, err)
			}
		}
	})
}

// TestParcelOfRelease080NeedsNoMigration begins with the record and the journal that the recipe of that release writes.
func TestParcelOfRelease080NeedsNoMigration(t *testing.T) {
	const (
		record = `{"number":"DE/1 ö","customer":"c7","depot":"HAM","state":"created","since":"2001-01-01T00:00:00Z",` +
			`"created":"2001-01-01T00:00:00Z","updated":"2001-01-01T00:00:00Z","deadline":"2001-01-03T00:00:00Z","escalated":false,"scans":[]}`
		entry = `{"number":"DE/1 ö","id":"created","kind":"created","depot":"HAM","time":"2001-01-01T00:00:00Z"}`
	)
	inBothLanguages(t, func(t *testing.T, d *depot) {
		d.write(client.NewTxn().
			Put("parcels/{DE%2F1+%C3%B6}", []byte(record)).
			Append("parcel-events/{DE%2F1+%C3%B6}", []byte(entry), client.Stamp("at")))
		d.inGo().do("create-indexes")
		if found := d.do("depot HAM created", "customer c7"); found != record+"\n"+record+"\n" {
			t.Errorf("the searches print %q", found)
		}
		d.sweepAt(time.Now(), time.Hour)
		d.notifyUntil("escalated", "1")
		d.wantKeys("parcel-notifier/{DE%2F1+%C3%B6}", 1)
		if err := d.scan(t.Context(), "DE/1 ö", "s1", delivered, "BRE", now()); err != nil {
			t.Fatal(err)
		}
		d.notifyUntil(delivered, "1")
		d.sweepAt(time.Now().Add(time.Hour), 0)
		for _, prefix := range []string{records, journals, positions + "{"} {
			d.wantKeys(prefix, 0)
		}
	})
}

func TestNotifierIsMonitored(t *testing.T) {
	inBothLanguages(t, func(t *testing.T, d *depot) {
		ctx, stop := context.WithCancel(t.Context())
		var worker sync.WaitGroup
		defer worker.Wait()
		defer stop()
		worker.Go(func() { _, _ = d.try(ctx, "notify") })
		(&fleet.Fleet{T: t}).Eventually("the group has reported", func() bool {
			return slices.ContainsFunc(d.node.Requests(), func(r string) bool { return strings.HasPrefix(r, "PUT /v1/consumer-groups") })
		})
	})
}

// TestSaveIsOneLogEntry creates parcels, and then changes their indexed fields.
func TestSaveIsOneLogEntry(t *testing.T) {
	tier.Search(t)
	f, c := fleet.StartCluster(t, 1, "--partitions", "64")
	d := &depot{carrier: carrier{c}, t: t}
	d.do("create-indexes")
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
	if found := d.find("depot BRE delivered"); len(found) != parcels*round {
		t.Errorf("found %d of %d parcels", len(found), parcels*round)
	}
}
