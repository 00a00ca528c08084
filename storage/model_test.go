package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
)

// model is the expected state of a partition: a map, a clock and a counter. An expired key is deleted from the map; its expiry
// time stays until it is purged or overwritten.
type model struct {
	items    map[string]storage.Item
	stale    map[string]storage.Item
	punctual map[string]bool // of the keys in items
	horizon  layout.ExpiryThreshold
	clock    command.Millis
	revision command.Version
	removal  command.Version
}

func newModel() *model {
	return &model{items: map[string]storage.Item{}, stale: map[string]storage.Item{}, punctual: map[string]bool{}}
}

func (m *model) apply(c *command.Command) command.Result {
	m.clock = max(m.clock, c.Clock)
	switch c.Kind {
	case command.KindExpire:
		return m.expire(c, func(string) bool { return false })
	case command.KindPurge:
		return m.purge(int(min(c.Limit, storage.MaxPurge)))
	}
	old, exists := m.items[string(c.Key)]
	if !holds(c.Cond, exists, old.Version) {
		return command.Result{Status: command.StatusConditionFailed, Version: old.Version}
	}
	if c.Kind == command.KindDelete {
		if !exists {
			return command.Result{Status: command.StatusAbsent}
		}
		m.remove(string(c.Key))
		return command.Result{Status: command.StatusDeleted, Version: m.revision}
	}
	m.revision++
	it := storage.Item{Key: c.Key, Value: c.Value, ContentType: c.ContentType, Version: m.revision}
	switch {
	case c.KeepTTL:
		it.ExpiresAt = old.ExpiresAt
	case c.TTL > 0:
		it.ExpiresAt = m.clock + c.TTL
	}
	m.set(it)
	m.punctual[string(c.Key)] = exists && c.KeepTTL && m.punctual[string(c.Key)]
	if exists {
		return command.Result{Status: command.StatusReplaced, Version: m.revision}
	}
	return command.Result{Status: command.StatusCreated, Version: m.revision}
}

func holds(c command.Condition, exists bool, v command.Version) bool {
	ok := true
	if c.IfMatch != nil {
		ok = ok && exists && slices.Contains(c.IfMatch, v)
	}
	if c.IfMatchAny {
		ok = ok && exists
	}
	if c.IfNoneMatch != nil {
		ok = ok && !(exists && slices.Contains(c.IfNoneMatch, v))
	}
	if c.IfNoneMatchAny {
		ok = ok && !exists
	}
	return ok
}

func (m *model) remove(key string) {
	m.revision++
	m.removal = m.revision
	delete(m.items, key)
}

func (m *model) set(it storage.Item) {
	m.items[string(it.Key)] = it
	delete(m.stale, string(it.Key))
}

// due returns items in the order of expiry time and key.
func due(items map[string]storage.Item, is func(storage.Item) bool) (due []storage.Item) {
	for _, it := range items {
		if it.ExpiresAt != 0 && is(it) {
			due = append(due, it)
		}
	}
	slices.SortFunc(due, func(a, b storage.Item) int {
		if a.ExpiresAt != b.ExpiresAt {
			return int(a.ExpiresAt) - int(b.ExpiresAt)
		}
		return bytes.Compare(a.Key, b.Key)
	})
	return due
}

// behind reports whether the expiry threshold has passed an item, which still exists if its expiry is deferred.
func (m *model) behind(it storage.Item) bool {
	h := m.horizon
	return it.ExpiresAt <= h.At || it.ExpiresAt == h.At+1 && string(it.Key) <= string(h.Key) && len(h.Key) > 0
}

// expire moves the expiry threshold. Locked keys stay, and count for the limit.
func (m *model) expire(c *command.Command, locked func(key string) bool) command.Result {
	next := due(m.items, func(it storage.Item) bool { return it.ExpiresAt <= c.Clock && !m.behind(it) })
	passed := next[:min(len(next), int(min(c.Limit, storage.MaxExpire)))]
	switch n := len(passed); {
	case n == len(next):
		if c.Clock > m.horizon.At {
			m.horizon = layout.ExpiryThreshold{At: c.Clock}
		}
	case n > 0:
		m.horizon = layout.ExpiryThreshold{At: passed[n-1].ExpiresAt - 1, Key: passed[n-1].Key}
	}
	passed = slices.DeleteFunc(passed, func(it storage.Item) bool { return locked(string(it.Key)) })
	res := command.Result{Status: command.StatusExpired, Count: uint32(len(passed))}
	if len(passed) > 0 {
		m.revision++
		res.Version = m.revision
	}
	for _, it := range passed {
		m.lapse(it)
	}
	return res
}

// lapse lets an item expire at the newest version.
func (m *model) lapse(it storage.Item) {
	m.removal = m.revision
	delete(m.items, string(it.Key))
	m.stale[string(it.Key)] = it
}

func (m *model) purge(limit int) command.Result {
	stale := due(m.stale, func(storage.Item) bool { return true })
	stale = stale[:min(limit, len(stale))]
	for _, it := range stale {
		delete(m.stale, string(it.Key))
	}
	return command.Result{Status: command.StatusPurged, Count: uint32(len(stale))}
}

func (m *model) sorted() []storage.Item {
	var items []storage.Item
	for _, k := range slices.Sorted(maps.Keys(m.items)) {
		items = append(items, m.items[k])
	}
	return items
}

// nextDeadline returns the first expiry time after the threshold, false if there is none.
func (m *model) nextDeadline() (command.Millis, bool) {
	all := due(m.items, func(it storage.Item) bool { return !m.behind(it) })
	if len(all) == 0 {
		return 0, false
	}
	return all[0].ExpiresAt, true
}

// oldest returns the first expiry time among the keys to purge, false if there are none.
func (m *model) oldest() (command.Millis, bool) {
	all := due(m.stale, func(storage.Item) bool { return true })
	if len(all) == 0 {
		return 0, false
	}
	return all[0].ExpiresAt, true
}

func render(items []storage.Item) string {
	var b bytes.Buffer
	for _, it := range items {
		value := fmt.Sprintf("%q", it.Value)
		if len(it.Value) > 100 {
			value = fmt.Sprintf("%d bytes of %q", len(it.Value), it.Value[0])
		}
		fmt.Fprintf(&b, "%q=%s %q v%d @%d\n", it.Key, value, it.ContentType, it.Version, it.ExpiresAt)
	}
	return b.String()
}

func drawVersions(t *rapid.T, name string) []command.Version {
	if rapid.IntRange(0, 3).Draw(t, name+"?") != 0 {
		return nil
	}
	vs := rapid.SliceOfN(rapid.Uint64Range(1, 30), 0, 3).Draw(t, name)
	out := make([]command.Version, 0, len(vs))
	for _, v := range vs {
		out = append(out, command.Version(v))
	}
	return out
}

func drawCommand(t *rapid.T, clock command.Millis) *command.Command {
	c := &command.Command{
		Kind: rapid.SampledFrom([]command.Kind{
			command.KindPut, command.KindPut, command.KindPut, command.KindPut, command.KindDelete, command.KindExpire, command.KindPurge,
		}).Draw(t, "kind"),
		Clock: command.Millis(max(0, int(clock)+rapid.IntRange(-3, 6).Draw(t, "clock"))),
	}
	if c.Kind == command.KindExpire || c.Kind == command.KindPurge {
		c.Limit = rapid.Uint32Range(0, 4).Draw(t, "limit")
		return c
	}
	c.Key = rapid.SampledFrom([][]byte{[]byte("a"), []byte("ab"), {0}, {0xff, 0xff}, []byte("a\x00\x00\x00\x00")}).Draw(t, "key")
	c.Cond = command.Condition{
		IfMatch:        drawVersions(t, "if-match"),
		IfNoneMatch:    drawVersions(t, "if-none-match"),
		IfMatchAny:     rapid.IntRange(0, 5).Draw(t, "if-match *") == 0,
		IfNoneMatchAny: rapid.IntRange(0, 5).Draw(t, "if-none-match *") == 0,
	}
	if c.Kind == command.KindDelete {
		return c
	}
	size := rapid.IntRange(0, 9).Draw(t, "size")
	if rapid.IntRange(0, 14).Draw(t, "large") == 7 {
		size = rapid.SampledFrom([]int{engine.MaxValueBytes - 1100, engine.MaxValueBytes, engine.MaxValueBytes + 1}).Draw(t, "size")
	}
	c.Value = bytes.Repeat([]byte{'a' + byte(rapid.IntRange(0, 25).Draw(t, "byte"))}, size)
	c.ContentType = rapid.SampledFrom([]string{"", "text/plain"}).Draw(t, "type")
	switch rapid.IntRange(0, 3).Draw(t, "ttl?") {
	case 0:
		c.KeepTTL = true
	case 1:
		c.TTL = command.Millis(rapid.IntRange(1, 8).Draw(t, "ttl"))
	}
	return c
}

// TestModel compares random commands with the model, with restarts and snapshots in between.
func TestModel(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		r, m := newReplica(t, 7), newModel()
		for range rapid.IntRange(1, 30).Draw(t, "commands") {
			c := drawCommand(t, m.clock)
			if got, want := r.apply(c), m.apply(c); got != want {
				t.Fatalf("%+v: got %+v, want %+v", c, got, want)
			}
			r.verify()
			switch rapid.IntRange(0, 9).Draw(t, "between") {
			case 0:
				r.open()
			case 1:
				b := r.snapshot()
				r = newReplica(t, 7)
				r.must(r.install(b))
			}
			compare(t, r, m, c.Kind == command.KindExpire)
		}
	})
}

func compare(t *rapid.T, r *replica, m *model, expired bool) {
	t.Helper()
	items, more := r.scan(storage.ScanOptions{})
	if got, want := render(items), render(m.sorted()); got != want || more {
		t.Fatalf("got\n%s(more %v), want\n%s", got, more, want)
	}
	for _, it := range items {
		got, err := r.get(string(it.Key))
		if err != nil || render([]storage.Item{got}) != render([]storage.Item{it}) {
			t.Fatalf("get %q: %v, %v", it.Key, got, err)
		}
	}
	for key := range m.stale {
		if got, err := r.get(key); !errors.Is(err, engine.ErrNotFound) {
			t.Fatalf("get %q, which has expired: %v, %v", key, got, err)
		}
	}
	m.compareMeta(t, r, expired)
}

func (m *model) compareMeta(t *rapid.T, r *replica, expired bool) {
	t.Helper()
	meta := r.p.Meta()
	if meta.Revision != m.revision || meta.LastRemoval != m.removal || meta.Clock != m.clock {
		t.Fatalf("meta %+v, model at revision %d, removal %d, clock %d", meta, m.revision, m.removal, m.clock)
	}
	if meta.ExpiryThreshold.At != m.horizon.At || !bytes.Equal(meta.ExpiryThreshold.Key, m.horizon.Key) {
		t.Fatalf("horizon %v, want %v", meta.ExpiryThreshold, m.horizon)
	}
	if live, _ := meta.Live(); live != uint64(len(m.items)) || meta.Expired != uint64(len(m.stale)) {
		t.Fatalf("%d keys and %d expired, want %d and %d", live, meta.Expired, len(m.items), len(m.stale))
	}
	got, ok := r.p.NextExpiry()
	want, wantOK := m.nextDeadline()
	if wantOK && (!ok || got > want) || expired && (ok != wantOK || ok && got != want) {
		t.Fatalf("next deadline %d %v, want %d %v", got, ok, want, wantOK)
	}
	keys, oldest := r.p.Purgeable()
	if want, ok := m.oldest(); ok && (keys == 0 || oldest > want) {
		t.Fatalf("%d to purge, the oldest at %d, want %d %v", keys, oldest, want, ok)
	}
}

// TestDeterminism applies the same entries to two engines in different batches and compares the contents byte by byte.
func TestDeterminism(t *testing.T) {
	e, err := badgerdb.Open(badgerdb.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	id := ring.PartitionID(0)
	seed.Check(t, func(t *rapid.T) {
		id++
		m := newModel()
		one, many := newReplicaOn(t, id, memdb.New()), newReplicaOn(t, id, e)
		var entries [][]byte
		for range rapid.IntRange(1, 25).Draw(t, "commands") {
			c := drawCommand(t, m.clock)
			m.apply(c)
			entries = append(entries, command.Append(nil, c))
		}
		for _, data := range entries {
			one.applyEntry(data)
		}
		many.applyAll(entries)
		if !bytes.Equal(one.snapshot(), many.snapshot()) {
			t.Fatalf("the replicas differ")
		}
	})
}

// applyAll applies entries in as few batches as possible.
func (r *replica) applyAll(entries [][]byte) {
	r.t.Helper()
	b := r.e.Batch()
	defer func() { b.Discard() }()
	commit := func() {
		r.must(r.p.Flush(b))
		r.must(b.Commit())
	}
	for _, data := range entries {
		if b.Size()+r.p.ApplyCost(data)+storage.FlushCost > r.e.MaxBatchBytes() {
			commit()
			b = r.e.Batch()
		}
		_, err := r.p.Apply(b, r.p.Meta().Applied+1, 1, data)
		r.must(err)
	}
	commit()
}

func TestGetOfAbsentKey(t *testing.T) {
	r := newReplica(t, 0)
	if _, err := r.get("nothing"); !errors.Is(err, engine.ErrNotFound) {
		t.Fatalf("got %v, want ErrNotFound", err)
	}
}
