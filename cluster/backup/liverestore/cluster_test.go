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

	"github.com/ringkv/ringkv/storage/command"
)

var errCut = errors.New("the connection was cut")

// fakeCluster is a Cluster and an Overwriter in memory.
type fakeCluster struct {
	mu       sync.Mutex
	items    map[string]Item
	version  uint64
	written  []string // the keys that the restore has written, in their order
	commits  []int    // how many of them each transaction has written
	listings int      // calls of Names
	// beforeWrite runs with mu held. Its error fails the write.
	beforeWrite func(key string) error
}

// parse returns the items of a text such as "{j}=2 {j}#1=a". "#1" stands for the end of the key of entry 1.
func parse(text string) (items []Item) {
	for field := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(field, "=")
		parts := strings.Split(name, "#")
		key := parts[0]
		for _, digits := range parts[1:] {
			number, _ := strconv.ParseInt(digits, 10, 64)
			key = entryKey(key, number)
		}
		items = append(items, Item{Key: key, Value: []byte(value)})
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

// appendTo appends as a transaction does.
func (c *fakeCluster) appendTo(key, value string) {
	n, _ := parseNumber(c.items[key].Value)
	c.set(parse(fmt.Sprintf("%[1]s=%[2]d %[1]s#%[2]d=%[3]s", key, n+1, value))...)
}

func (c *fakeCluster) want(t *testing.T, text string) {
	t.Helper()
	values := func(c *fakeCluster) map[string]string {
		values := map[string]string{}
		for key, it := range c.items {
			values[key] = string(it.Value)
		}
		return values
	}
	if got, want := values(c), values(newFakeCluster(text)); !maps.Equal(got, want) {
		t.Errorf("the cluster has\n%v, want\n%v", got, want)
	}
}

func (c *fakeCluster) Get(_ context.Context, key string) (Item, error) {
	if len(key) > command.MaxKeyBytes {
		return Item{}, errors.New("the key is too long")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.items[key], nil
}

// List returns pages of two keys.
func (c *fakeCluster) List(_ context.Context, _, start, end string) (page []Item, next string, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(c.items)) {
		if key < start || key >= end {
			continue
		}
		if len(page) == 2 {
			return page, key, nil
		}
		page = append(page, c.items[key])
	}
	return page, "", nil
}

func (c *fakeCluster) Names(_ context.Context, folder string, limit int) (names []string, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listings++
	for key := range c.items {
		if rest, ok := strings.CutPrefix(key, folder); ok {
			names = append(names, folder+strings.SplitAfter(rest, "/")[0])
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	return names[:min(len(names), limit)], nil
}

// put writes an item and creates entries, all or nothing.
func (c *fakeCluster) put(it Item, holds func(old Item) bool, entries ...Item) (bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := append([]Item{it}, entries...)
	for _, it := range all {
		if c.beforeWrite == nil {
			break
		}
		if err := c.beforeWrite(it.Key); err != nil {
			return false, err
		}
	}
	if !holds(c.items[it.Key]) || slices.ContainsFunc(entries, func(e Item) bool { return c.items[e.Key].Version != 0 }) {
		return false, nil
	}
	c.set(all...)
	for _, it := range all {
		c.written = append(c.written, it.Key)
	}
	c.commits = append(c.commits, len(all))
	return true, nil
}

func (c *fakeCluster) putAll(items iter.Seq2[Item, error], holds func(old Item) bool) (done Counts, _ error) {
	for it, err := range items {
		written := false
		if err == nil {
			written, err = c.put(it, holds)
		}
		switch {
		case err != nil:
			return done, err
		case written:
			done.Keys++
		default:
			done.Skipped++
		}
	}
	return done, nil
}

func (c *fakeCluster) Create(_ context.Context, items iter.Seq2[Item, error]) (Counts, error) {
	return c.putAll(items, func(old Item) bool { return old.Version == 0 })
}

func (c *fakeCluster) Replace(_ context.Context, items iter.Seq2[Item, error]) (Counts, error) {
	return c.putAll(items, func(Item) bool { return true })
}

func (c *fakeCluster) Swap(_ context.Context, it Item, version uint64, entries ...Item) (bool, error) {
	return c.put(it, func(old Item) bool { return old.Version == version }, entries...)
}

func (c *fakeCluster) Raise(_ context.Context, it Item, limit int64) (bool, error) {
	return c.put(it, func(old Item) bool {
		n, ok := parseNumber(old.Value)
		return ok && n < limit
	})
}

// restore returns the names of the restarted journals too.
func (c *fakeCluster) restore(t *testing.T, cfg Config, overwrite bool, source []Item) (Result, string, error) {
	var names []string
	cfg.Cluster, cfg.Workers, cfg.TempDir = c, 4, t.TempDir()
	cfg.Restarted = func(key string) { names = append(names, key) }
	if overwrite {
		cfg.Overwrite = c
	}
	res, err := Run(t.Context(), cfg, withoutErrors(source))
	if res.Restarted != uint64(len(names)) {
		t.Errorf("the result counts %d journals, but %q were named", res.Restarted, names)
	}
	slices.Sort(names)
	return res, strings.Join(names, " "), err
}
