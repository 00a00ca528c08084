//go:build unix

package wholetest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// journalState is what a backup or the cluster has of a journal.
type journalState struct {
	counter int64
	mark    string // the counter's content type, "" if it is absent
	entries map[int64]client.Item
}

// journalHistory is one random case: journals under one prefix, their backups, and a consumer of each.
type journalHistory struct {
	*world
	c         *client.Client
	rng       *rand.Rand
	prefix    string
	keys      []string
	backups   [][]byte
	consumers map[string]*journalConsumer
	appends   int
	steps     []string
	counts    map[string]int
}

// journalConsumer follows a journal while the other steps run, unless it is paused.
type journalConsumer struct {
	at   client.JournalPosition
	got  map[string]bool // the values
	due  []string        // the values that were appended since it had an entry
	err  error
	stop func() // nil while it is paused
}

// Clients delete, trim, append and restore in random order. Restores go through a node, and through the SDK as the command's do.
func TestJournalsThroughRestores(t *testing.T) {
	tier.Long(t)
	rng := seed.Rand(t)
	playScript(t, shape{
		seed: 1, nodes: 1, replicas: 1, partitions: 2, threads: 1,
		deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: 100 * time.Microsecond, fsync: time.Millisecond,
	}, func(w *world) {
		counts := map[string]int{}
		for i := 0; i < 60 && !w.failed(); i++ {
			h := &journalHistory{
				world: w, c: w.nodes[0].admin, rng: rng, prefix: fmt.Sprintf("case%d/", i), consumers: map[string]*journalConsumer{}, counts: counts,
			}
			h.keys = []string{h.prefix + "a/{1}", h.prefix + "a/{1}/01", h.prefix + "b/{2}"}
			h.play()
		}
		t.Log(counts)
		for _, what := range []string{"restored", "restarted", "consumers that reached the end"} {
			if counts[what] == 0 {
				w.fail("no case had this: %s", what)
			}
		}
	})
}

func (h *journalHistory) play() {
	for _, key := range h.keys {
		h.consumers[key] = &journalConsumer{got: map[string]bool{}}
		h.appendTo(key)
	}
	for range 40 {
		key := h.keys[h.rng.IntN(len(h.keys))]
		switch n := h.rng.IntN(20); {
		case n < 7:
			h.appendTo(key)
			if h.consumers[key].at.Number == 0 {
				h.toggleConsumer(key)
			}
		case n < 9:
			h.toggleConsumer(key)
		case n < 11:
			h.trim(key)
		case n < 13:
			h.remove(key)
		case n < 16 || len(h.backups) == 0:
			h.step("backup %d", len(h.backups))
			h.backups = append(h.backups, h.backup())
		default:
			h.restore()
		}
	}
	for _, key := range h.keys {
		h.checkConsumer(key)
	}
}

func (h *journalHistory) step(format string, args ...any) {
	h.steps = append(h.steps, fmt.Sprintf(format, args...))
}

func (h *journalHistory) violated(format string, args ...any) {
	h.fail("%s, after these steps:\n%s", fmt.Sprintf(format, args...), strings.Join(h.steps, "\n"))
}

func (h *journalHistory) backup() []byte {
	stream, err := h.c.Backup(h.within(patience), h.prefix)
	h.must(err)
	defer stream.Close()
	file, err := io.ReadAll(stream)
	h.must(err)
	return file
}

func stateOfJournal(key string, items func(func(client.Item, error) bool)) journalState {
	s := journalState{entries: map[int64]client.Item{}}
	for it, err := range items {
		if err != nil {
			panic(err)
		}
		if it.Key == key {
			s.counter, _ = it.Int()
			s.mark = it.ContentType
		}
		if n, _ := strconv.ParseInt(strings.TrimPrefix(it.Key, key+"/"), 10, 64); it.Key == client.EntryKey(key, n) {
			s.entries[n] = it
		}
	}
	return s
}

func (h *journalHistory) live(key string) journalState {
	return stateOfJournal(key, h.c.List(h.within(patience), client.ListOptions{Prefix: key}))
}

// appendTo appends a value that no other entry has. It returns 0 if the entry exists.
func (h *journalHistory) appendTo(key string) int64 {
	h.appends++
	value := fmt.Sprint("v", h.appends)
	result, err := h.c.Transact(h.within(patience), client.NewTxn().Append(key, []byte(value)))
	if errors.Is(err, client.ErrConditionFailed) {
		h.step("append to %s: %v", key, err)
		return 0
	}
	h.must(err)
	number, err := result.Results[0].Int()
	h.must(err)
	h.step("append %s to %s as %d", value, key, number)
	h.consumers[key].due = append(h.consumers[key].due, value)
	return number
}

// trim deletes entries up to a random number. It mostly keeps the entry of the consumer, as the manual demands.
func (h *journalHistory) trim(key string) {
	h.pause(key)
	below := 1 + h.rng.Int64N(h.live(key).counter+1)
	if h.rng.IntN(4) > 0 {
		below = min(below, max(h.consumers[key].at.Number, 1))
	}
	h.step("trim %s below %d", key, below)
	_, err := h.c.Transact(h.within(patience), client.NewTxn().DeleteRange(client.Range{Prefix: key + "/0000", End: client.EntryKey(key, below)}))
	h.must(err)
	h.replaceBlindConsumers()
}

// remove deletes a journal with all keys below it, or only its entries.
func (h *journalHistory) remove(key string) {
	for _, other := range h.keys {
		h.pause(other)
	}
	prefix := []string{key, key, key + "/", h.prefix}[h.rng.IntN(4)]
	h.step("delete %s", prefix)
	if strings.HasSuffix(prefix, "}/") {
		prefix += "0000" // not the journal below it
	}
	h.wipePrefix(h.c, prefix)
	h.replaceBlindConsumers()
}

// wipePrefix deletes all keys with a prefix, even protected ones.
func (w *world) wipePrefix(c *client.Client, prefix string) {
	var keys []string
	for it, err := range c.List(w.within(time.Hour), client.ListOptions{Prefix: prefix, KeysOnly: true}) {
		w.must(err)
		keys = append(keys, it.Key)
	}
	for some := range slices.Chunk(keys, 200) {
		txn := client.NewTxn(client.Managed())
		for _, key := range some {
			txn.Delete(key)
		}
		_, err := c.Transact(w.within(time.Minute), txn)
		w.must(err)
	}
}

// replaceBlindConsumers starts anew where the entry of a consumer is gone: nothing is promised to it.
func (h *journalHistory) replaceBlindConsumers() {
	for _, key := range h.keys {
		if c := h.consumers[key]; c.stop == nil && h.live(key).entries[c.at.Number].Version == 0 {
			*c = journalConsumer{got: map[string]bool{}}
		}
	}
}

func (h *journalHistory) toggleConsumer(key string) {
	c := h.consumers[key]
	if c.stop != nil || c.err != nil {
		h.pause(key)
		return
	}
	if c.at.Number == 0 { // it begins at the last entry
		s := h.live(key)
		if s.entries[s.counter].Version == 0 {
			return
		}
		c.at, c.due = client.JournalPosition{Number: s.counter, Version: s.entries[s.counter].Version}, nil
	}
	h.step("follow %s after %v", key, c.at)
	ctx, cancel := context.WithCancel(h.t.Context())
	var following sync.WaitGroup
	following.Go(func() { c.consume(h.c.Follow(ctx, key, c.at)) })
	c.stop = func() {
		cancel()
		following.Wait()
	}
}

func (c *journalConsumer) consume(entries func(func(client.Entry, error) bool)) {
	for e, err := range entries {
		switch {
		case errors.Is(err, context.Canceled):
		case err != nil:
			c.err = err
		case e.Position.Number != c.at.Number+1:
			c.err = fmt.Errorf("entry %v follows %v", e.Position, c.at)
			return
		default:
			c.at, c.got[string(e.Value)] = e.Position, true
		}
	}
}

func (h *journalHistory) pause(key string) {
	if c := h.consumers[key]; c.stop != nil {
		c.stop()
		c.stop = nil
		h.step("pause the consumer of %s at %v: %v", key, c.at, c.err)
	}
}

// checkConsumer lets a consumer read to the end. No restore stops it, and it gets every value that was appended while it had an entry.
func (h *journalHistory) checkConsumer(key string) {
	h.pause(key)
	c := h.consumers[key]
	if c.at.Number == 0 {
		return
	}
	if c.err == nil {
		c.consume(h.c.Entries(h.within(patience), key, c.at))
	}
	h.counts["consumers that reached the end"]++
	if i := slices.IndexFunc(c.due, func(value string) bool { return !c.got[value] }); c.err != nil || i >= 0 {
		h.violated("the consumer of %s ends at %v with %v of %v: %v", key, c.at, c.got, c.due, c.err)
	}
}

func (h *journalHistory) restore() {
	n, way := h.rng.IntN(len(h.backups)), []string{"by a node", "by the SDK", "overwriting"}[h.rng.IntN(3)]
	prefix := []string{h.prefix, h.prefix, h.prefix + "a/", h.keys[1], h.keys[2]}[h.rng.IntN(5)]
	before := map[string]journalState{}
	for _, key := range h.keys {
		before[key] = h.live(key)
	}
	restarted := h.send(h.backups[n], prefix, way)
	h.step("restore %s of backup %d %s: restarted %q", prefix, n, way, restarted)
	for _, key := range h.keys {
		source := stateOfJournal(key, archive.Items(bytes.NewReader(h.backups[n]), prefix, prefix))
		if source.counter > 0 {
			h.checkRestored(key, source, before[key], slices.Contains(restarted, key))
		}
	}
}

// send restores a backup, and returns the journals that are named.
func (h *journalHistory) send(file []byte, prefix, way string) []string {
	ctx := h.within(patience)
	if way != "by a node" {
		done, err := runRestore(ctx, h.c, file, restoreOptions{Prefix: prefix, Overwrite: way == "overwriting"})
		h.must(err)
		return done.Journals
	}
	done, err := h.c.ImportBackup(ctx, bytes.NewReader(file), prefix, "")
	named := cmp.Or(done.Journals, &api.RestoredJournals{}).Restarted
	if len(named) == 0 {
		h.must(err)
	} else if !errors.Is(err, client.ErrRestoreIncomplete) {
		h.violated("a restore names %q, and returns %v", named, err)
	}
	return named
}

func (h *journalHistory) checkRestored(key string, source, before journalState, named bool) {
	other := before.mark != "" && (before.mark != source.mark || before.counter < source.counter)
	for n, it := range before.entries {
		other = other || source.entries[n].Key != "" && !bytes.Equal(source.entries[n].Value, it.Value)
	}
	if named != other {
		h.violated("%s: named %t, another history %t", key, named, other)
	}
	after, want := h.live(key), maps.Clone(before.entries)
	for n, it := range source.entries {
		if !other && want[n].Key == "" {
			want[n] = client.Item{Value: it.Value} // with any version
		}
	}
	same := func(got, want client.Item) bool {
		return bytes.Equal(got.Value, want.Value) && got.Version == cmp.Or(want.Version, got.Version)
	}
	counter, mark := cmp.Or(before.counter, source.counter), cmp.Or(before.mark, source.mark)
	if after.counter != counter || after.mark != mark || !maps.EqualFunc(after.entries, want, same) {
		h.violated("%s is %+v, want the counter %d of the type %s, and %v", key, after, counter, mark, want)
	}
	if other {
		h.counts["restarted"]++
		return
	}
	h.counts["restored"]++
	if number := h.appendTo(key); number != counter+1 {
		h.violated("an append to %s gets the number %d", key, number)
	}
}

// A journal of several pages is trimmed by mistake. A client appends to it during the restore, which must not take that for a restart.
func TestAppendsDuringARestoreOfEntries(t *testing.T) {
	tier.Long(t)
	const key, entries, trimmed = "shop/{7}", 1600, 400
	playScript(t, shape{
		seed: 1, nodes: 3, replicas: 3, partitions: 2, threads: 1,
		deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: time.Millisecond, fsync: time.Millisecond,
	}, func(w *world) {
		h := &journalHistory{world: w, c: w.nodes[0].admin, prefix: "shop/"}
		for range entries / 16 {
			txn := client.NewTxn()
			for range 16 {
				h.appends++
				txn.Append(key, fmt.Appendf(nil, "%0200d", h.appends))
			}
			_, err := h.c.Transact(w.within(patience), txn)
			w.must(err)
		}
		file := h.backup()
		for _, way := range []string{"by a node", "by the SDK", "overwriting"} {
			_, err := h.c.Transact(w.within(patience), client.NewTxn().DeleteRange(client.Range{Prefix: key + "/", End: client.EntryKey(key, trimmed)}))
			w.must(err)
			before := h.live(key)
			var restored atomic.Bool
			var appending sync.WaitGroup
			appending.Go(func() {
				for !restored.Load() {
					_, err := w.nodes[1].admin.Transact(w.t.Context(), client.NewTxn().Append(key, nil))
					w.must(err)
				}
			})
			restarted := h.send(file, h.prefix, way)
			restored.Store(true)
			appending.Wait()
			after := h.live(key)
			if len(restarted) > 0 || after.counter <= before.counter || int64(len(after.entries)) != after.counter {
				w.fail("%s: restarted %q; the counter went from %d to %d beside %d entries", way, restarted, before.counter, after.counter, len(after.entries))
			}
			for n, it := range before.entries {
				if after.entries[n].Version != it.Version {
					w.fail("%s: entry %d has a new version", way, n)
				}
			}
		}
	})
}

// A restore that cannot read a counter must not overwrite it. Permission for the prefix is enough.
func TestRestoreOfJournalsWithATokenForThePrefix(t *testing.T) {
	restoreScript(t, 2, func(w *world) {
		const key = "shop/{7}"
		n := w.nodes[0]
		h := &journalHistory{world: w, c: n.admin, prefix: "shop/", consumers: map[string]*journalConsumer{key: {}}}
		h.appendTo(key)
		file := h.backup()
		h.appendTo(key)
		w.must(h.c.Delete(w.within(patience), client.EntryKey(key, 1)))
		for entries, read := range [][]string{nil, {h.prefix}} {
			token, err := h.c.CreateToken(w.within(patience), api.TokenRequest{Name: fmt.Sprint("shop", entries), Read: read, Write: []string{h.prefix}})
			w.must(err)
			c := w.newClient(w.desk, client.Config{Nodes: []string{n.http()}, Token: token.Token})
			err = restoreAsTheCommand(w.within(patience), c, file, restoreOptions{Prefix: h.prefix, Overwrite: true})
			if read == nil && (!errors.Is(err, client.ErrForbidden) || !strings.Contains(err.Error(), key)) || read != nil && err != nil {
				w.fail("with permission to read %q: %v", read, err)
			}
			if s := h.live(key); s.counter != 2 || len(s.entries) != 1+entries {
				w.fail("with permission to read %q the journal is %v", read, s)
			}
		}
	})
}

// balances writes numbers with tags, and returns their backup.
func (w *world) balances(n int) []byte {
	h := &journalHistory{world: w, c: w.nodes[0].admin, prefix: "acct/"}
	_, err := h.c.Import(w.within(patience), func(yield func(client.Item, error) bool) {
		for i := 0; i < n && yield(client.Item{Key: fmt.Sprintf("acct/{%d}", i), Value: []byte("5")}, nil); i++ {
		}
	}, client.ImportOptions{})
	w.must(err)
	return h.backup()
}

// Any number with a tag may be a counter. Only "restore --overwrite" may pay for that with requests for each balance.
func TestBalancesAreRestoredInBatches(t *testing.T) {
	const balances = 640
	restoreScript(t, 2, func(w *world) {
		file, n := w.balances(balances), w.nodes[0]
		var calls atomic.Int64
		hook := func(ctx context.Context, _ *client.Call) (context.Context, func()) {
			calls.Add(1)
			return ctx, nil
		}
		c := w.newClient(w.desk, client.Config{Nodes: []string{n.http()}, Hook: hook})
		h := &journalHistory{world: w, c: n.admin}
		for _, o := range []restoreOptions{{}, {Overwrite: true, Import: true}, {Overwrite: true}} {
			w.wipePrefix(h.c, "acct/{1") // 111 keys
			_, err := h.c.Transact(w.within(patience), client.NewTxn().Append("acct/{1}", nil).Put("acct/{2}", []byte("9")))
			w.must(err)
			calls.Store(0)
			done, err := runRestore(w.within(patience), c, file, o)
			w.must(err)
			number := func(key string) int64 { return h.live(key).counter }
			got := [...]int64{int64(done.Keys), int64(done.JournalCount), number("acct/{1}"), number("acct/{2}"), number("acct/{10}")}
			want := [...]int64{110, 0, 1, 9, 5}
			if o.Overwrite {
				want = [...]int64{balances - 1, 1, 1, 5, 5}
			}
			readsEach := o.Overwrite && !o.Import // it may replace a counter that has no mark yet
			if got != want || !readsEach && calls.Load() > balances/8 {
				w.fail("%+v: %v, want %v; %d calls", o, got, want, calls.Load())
			}
		}
	})
}

// The restore waits for a node that is down, whatever request meets the outage.
func TestRestoreOfJournalsOutlastsARestart(t *testing.T) {
	restoreScript(t, 2, func(w *world) {
		const key = "acct/{7}/statement"
		n := w.nodes[0]
		h := &journalHistory{world: w, c: n.admin, prefix: "acct/", consumers: map[string]*journalConsumer{key: {}}}
		h.appendTo(key)
		file := h.backup()
		for _, op := range []string{"get", "list", "transact"} {
			w.wipePrefix(h.c, h.prefix)
			reached, killed, restored := make(chan struct{}), make(chan struct{}), make(chan error, 1)
			once := sync.OnceFunc(func() { close(reached) })
			hook := func(ctx context.Context, call *client.Call) (context.Context, func()) {
				if call.Op == op {
					once()
					<-killed
				}
				return ctx, nil
			}
			c := w.newClient(w.desk, client.Config{Nodes: []string{n.http()}, Hook: hook})
			ctx := w.within(2 * time.Minute)
			go func() { restored <- restoreAsTheCommand(ctx, c, file, restoreOptions{Prefix: h.prefix}) }()
			<-reached
			w.kill(n, false)
			close(killed)
			w.pass(30 * time.Second)
			w.start(n)
			if err := <-restored; err != nil {
				w.fail("an outage at %q: %v", op, err)
				return
			}
			if s := h.live(key); s.counter != 1 || len(s.entries) != 1 {
				w.fail("after an outage at %q the journal is %v", op, s)
			}
		}
	})
}
