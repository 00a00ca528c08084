package liverestore

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/seed"
)

// batchingCluster holds the items of a stream until its end, as client.Import holds an incomplete batch. It is a Batcher too.
type batchingCluster struct{ *fakeCluster }

func heldBack(items iter.Seq2[Item, error]) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		var held []Item
		for it, err := range items {
			if err != nil {
				yield(it, err)
				return
			}
			held = append(held, it)
		}
		withoutErrors(held)(yield)
	}
}

func (c batchingCluster) Create(ctx context.Context, items iter.Seq2[Item, error]) (Counts, error) {
	return c.fakeCluster.Create(ctx, heldBack(items))
}

func (batchingCluster) Partition(key string) int { return len(key) % 3 }

func (c batchingCluster) WriteBatch(ctx context.Context, items []Item, _ bool) (done Counts, rest []Item) {
	for _, it := range items {
		if entries, _, _ := c.List(ctx, "", entryKey(it.Key, 1), it.Key+"/:"); len(entries) > 0 {
			rest = append(rest, it)
			continue
		}
		written, err := c.Swap(ctx, it, 0)
		switch {
		case err != nil:
			rest = append(rest, it)
		case written:
			done.Keys++
		default:
			done.Skipped++
		}
	}
	return done, rest
}

// orderCase is a source whose keys are either ordinary or belong to journals.
type orderCase struct{ ordinary, journals, cluster string }

// randomOrderCase combines shapes of keys. Each gets a name of its own in the place of K, at a random depth.
func randomOrderCase(rng *rand.Rand) (c orderCase) {
	shapes := []orderCase{
		{ordinary: "K=42.311"},
		{ordinary: "K=5"},
		{ordinary: "K#1=a K#2=7"},
		{ordinary: "K=text K#1=7"},
		{ordinary: "K=5 K#6=a K#7=7"},
		{ordinary: "K=5", cluster: "K#6=a"},
		{journals: "K=2 K#1=a K#2=7"},
		{journals: "K=2 K#1=a K#2=b", cluster: "K=1 K#1=a"},
		{journals: "K=2 K#1=a K#2=b", ordinary: "K" + id + "=7 K#0=z K/1=7"},
		{journals: "K=2", cluster: "K#1=a"},
		{journals: "K#1=a K#2=b", cluster: "K=2"},
		{journals: "K=1700000000000000000 K" + id + "=a"},
		{journals: "K" + id + "=a", cluster: "K=1700000000000000000"},
	}
	for _, name := range rng.Perm(1 + rng.IntN(12)) {
		shape := shapes[rng.IntN(len(shapes))]
		key := fmt.Sprintf("{%d}%s", name, strings.Repeat(id, rng.IntN(3)))
		c.ordinary += strings.ReplaceAll(shape.ordinary, "K", key) + " "
		c.journals += strings.ReplaceAll(shape.journals, "K", key) + " "
		c.cluster += strings.ReplaceAll(shape.cluster, "K", key) + " "
	}
	return c
}

// J10. A write fails at random, and the restore runs again.
func TestJournalsAreRestoredLast(t *testing.T) {
	rng := seed.Rand(t)
	for range 500 {
		tc := randomOrderCase(rng)
		source := parse(tc.ordinary + tc.journals)
		rng.Shuffle(len(source), func(i, j int) { source[i], source[j] = source[j], source[i] })
		c := batchingCluster{newFakeCluster(tc.cluster)}
		ordinary := newFakeCluster(tc.ordinary).items
		missing := maps.Clone(ordinary)
		untilCut := rng.IntN(2 * len(source))
		c.beforeWrite = func(key string) error {
			untilCut--
			if untilCut == -1 {
				return errCut
			}
			if _, isOrdinary := ordinary[key]; !isOrdinary && len(missing) > 0 {
				t.Errorf("%s is written before %q", key, slices.Sorted(maps.Keys(missing)))
			}
			delete(missing, key)
			return nil
		}
		cfg := Config{Cluster: c, Workers: 4}
		if rng.IntN(2) == 0 {
			cfg.Batcher = c
		}
		_, err := Run(t.Context(), cfg, withoutErrors(source))
		if errors.Is(err, errCut) {
			_, err = Run(t.Context(), cfg, withoutErrors(source))
		}
		c.want(t, tc.cluster+tc.ordinary+tc.journals)
		if err != nil || t.Failed() {
			t.Fatalf("%+v: %v", tc, err)
		}
	}
}

// A counter whose entries are all gone is an ordinary key, but a worker that finds it without a position stores one.
func TestPositionsAreRestoredBeforeNumbers(t *testing.T) {
	c := batchingCluster{newFakeCluster("")}
	_, err := Run(t.Context(), Config{Cluster: c, Workers: 4}, withoutErrors(parse("ledger/{7}=42 at/{7}=42.311")))
	if want := []string{"at/{7}", "ledger/{7}"}; err != nil || !slices.Equal(c.written, want) {
		t.Errorf("written %q, want %q: %v", c.written, want, err)
	}
}

// A running worker waits while the key of its folder is gone. If that came first, it would handle the journals that still exist again.
func TestKeyOfAGroupsFolderFollowsPositionsAndEffects(t *testing.T) {
	c := batchingCluster{newFakeCluster("")}
	source := parse("at/group/journals=../ledger/ ledger/{7}=1 ledger/{7}#1=a at/{7}=1.311 points/{7}=60")
	_, err := Run(t.Context(), Config{Cluster: c, Batcher: c, Workers: 4}, withoutErrors(source))
	if want := []string{"at/{7}", "points/{7}", "at/group/journals", "ledger/{7}", entryKey("ledger/{7}", 1)}; err != nil || !slices.Equal(c.written, want) {
		t.Errorf("written %q, want %q: %v", c.written, want, err)
	}
}
