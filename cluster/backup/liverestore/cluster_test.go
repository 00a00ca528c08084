package liverestore

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/keyformat"
)

var errCut = errors.New("the connection was cut")

// fakeCluster is a Cluster in memory.
type fakeCluster struct {
	overwrite bool

	mu      sync.Mutex
	items   map[string]Item
	version uint64
	reads   int
	// beforeWrite runs with mu held, before each transaction. Its error fails the write.
	beforeWrite func() error
}

// parse returns the items of a text such as "{j}=2:x {j}#1=a". "#1" stands for the end of the key of entry 1, and ":x" marks the counter of
// the journal with the id x. A value with "@" is a position, and one in braces a definition. "!" ends an expired entry.
func parse(text string) (items []Item) {
	for field := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(field, "=")
		parts := strings.Split(name, "#")
		it := Item{Key: parts[0]}
		for _, digits := range parts[1:] {
			number, _ := strconv.ParseInt(digits, 10, 64)
			it.Key = entryKey(it.Key, number)
		}
		switch number, id, marked := strings.Cut(value, ":"); {
		case strings.HasPrefix(value, "{"):
			it.ContentType = keyformat.TypeGroup
		case strings.Contains(value, "@"):
			it.ContentType = keyformat.TypePosition
		case strings.HasSuffix(value, "!"):
			value, it.TTL = value[:len(value)-1], time.Millisecond
		case marked:
			value, it.ContentType = number, keyformat.JournalID(id).CounterType()
		}
		it.Value = []byte(value)
		items = append(items, it)
	}
	return items
}

func newFakeCluster(text string) *fakeCluster {
	c := &fakeCluster{items: map[string]Item{}}
	c.set(parse(text)...)
	return c
}

func (c *fakeCluster) set(items ...Item) {
	for _, it := range items {
		c.version++
		it.Version = c.version
		c.items[it.Key] = it
	}
}

func (c *fakeCluster) want(t *testing.T, text string) {
	t.Helper()
	values := func(c *fakeCluster) map[string]string {
		values := map[string]string{}
		for key, it := range c.items {
			values[key] = strings.TrimSpace(fmt.Sprintf("%s %s", it.Value, it.ContentType))
		}
		return values
	}
	if got, want := values(c), values(newFakeCluster(text)); !maps.Equal(got, want) {
		t.Errorf("the cluster has\n%v, want\n%v", got, want)
	}
}

func (c *fakeCluster) Get(_ context.Context, key string) (Item, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reads++
	return c.items[key], nil
}

// List returns pages of two keys.
func (c *fakeCluster) List(_ context.Context, prefix, start string) (page []Item, next string, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reads++
	for _, key := range slices.Sorted(maps.Keys(c.items)) {
		if key < start || !strings.HasPrefix(key, prefix) {
			continue
		}
		if len(page) == 2 {
			return page, key, nil
		}
		page = append(page, c.items[key])
	}
	return page, "", nil
}

// commit writes items if holds returns true.
func (c *fakeCluster) commit(holds func() bool, items ...Item) (bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.beforeWrite != nil {
		if err := c.beforeWrite(); err != nil {
			return false, err
		}
	}
	if !holds() {
		return false, nil
	}
	c.set(items...)
	return true, nil
}

func (c *fakeCluster) Write(_ context.Context, items iter.Seq2[Item, error], refused func(string)) (done Counts, _ error) {
	for it, err := range items {
		if err != nil {
			return done, err
		}
		_, err = c.commit(func() bool {
			switch old := c.items[it.Key]; {
			case old.Version != 0 && !c.overwrite:
				done.Skipped++
			case keyformat.IsProtected(old.ContentType) || keyformat.IsProtected(it.ContentType):
				refused(it.Key)
			default:
				done.Keys++
				return true
			}
			return false
		}, it)
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

func (c *fakeCluster) Extend(_ context.Context, counter Item, entries []Item) (bool, error) {
	if counter.Version == 0 {
		entries = append([]Item{counter}, entries...)
	}
	return c.commit(func() bool {
		live := c.items[counter.Key]
		has, _ := live.Number()
		want, _ := counter.Number()
		if counter.Version != 0 && (has < want || keyformat.IsProtected(counter.ContentType) && live.ContentType != counter.ContentType) {
			return false
		}
		return !slices.ContainsFunc(entries, func(e Item) bool { return c.items[e.Key].Version != 0 })
	}, entries...)
}

// restore restores items. The cluster's groups are those that it has the definitions of.
func (c *fakeCluster) restore(t *testing.T, cfg Config, source []Item) (Result, error) {
	for _, it := range c.items {
		if g, ok := GroupOf(&it); ok {
			cfg.Groups = append(cfg.Groups, g)
		}
	}
	cfg.Cluster, cfg.ReadNumbers = c, c.overwrite && !cfg.Import
	return run(t, cfg, func(yield func(Item, error) bool) {
		for i := 0; i < len(source) && yield(source[i], nil); i++ {
		}
	})
}

func run(t *testing.T, cfg Config, source iter.Seq2[Item, error]) (Result, error) {
	cfg.Workers, cfg.Source = 4, &Survey{}
	if cfg.TempDir == "" {
		cfg.TempDir = t.TempDir()
	}
	for it := range source {
		cfg.Source.Add(&it)
	}
	r, err := New(t.Context(), cfg)
	if err != nil {
		return Result{}, err
	}
	return r.Run(t.Context(), source)
}
