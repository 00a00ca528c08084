package storage_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
)

const legacyLevel = feature.Totals - 1

// conversion is a node below feature.Totals. The records of its partition 0 are misfits in the index due, and fit the index names.
type conversion struct {
	*batcher
	e          engine.Engine
	due, names *fieldindex.Index
}

// newConversion stores records without an index. The even ones fit the index due from feature.Totals on.
func newConversion(t *testing.T, e engine.Engine, records int) *conversion {
	c := &conversion{newBatcher(t, e), e, newFieldIndex(t, 1, "r/", "/due:time"), newFieldIndex(t, 2, "r/", "/name")}
	for i := range records {
		c.put(i, []string{`{"due":"1970-01-01T01:00:00+0100"}`, `{"due":"soon"}`}[i%2])
	}
	c.commit()
	return c
}

func (c *conversion) put(i int, value string) {
	c.apply(0, &command.Command{Kind: command.KindPut, Key: fmt.Appendf(nil, "r/%04d", i), Value: []byte(value)})
}

func (c *conversion) indexes() []*fieldindex.Index { return []*fieldindex.Index{c.due, c.names} }

func (c *conversion) adopt(level feature.Level) {
	check(c.t, c.batch.FieldIndexes().Adopt(c.indexes(), level, func() []ring.PartitionID { return []ring.PartitionID{0, 1} }))
}

// check requires an encoding of the index due, that both indexes serve queries, and that the scrub finds nothing.
func (c *conversion) check(want indexing.Encoding) {
	checkEncoding(c.t, c.e, c.due, want)
	v := c.e.View()
	defer v.Close()
	if !servesQueries(v, c.due.ID, 0) || !servesQueries(v, c.names.ID, 0) {
		c.t.Fatalf("an index serves no queries")
	}
	checkServedEntries(c.t, v, c.indexes(), 0)
	check(c.t, scrubFieldIndexes(v))
}

func (c *conversion) wantEntries(want ...string) {
	v := c.e.View()
	defer v.Close()
	if got := storedEntries(c.t, v, c.due.ID, 0); !slices.Equal(got, want) {
		c.t.Fatalf("the entries are %q, want %q", got, want)
	}
}

// Release 0.9.0 must be able to open the directory until the level has risen, so the catalog has its bytes too.
func TestEntriesOfMisfitsBeforeAndAfterTheLevel(t *testing.T) {
	c := newConversion(t, memdb.New(), 2)
	settleAtLevel(t, c.batch, legacyLevel, c.indexes(), 0, 1)
	c.put(2, `{"due":7}`)
	c.put(3, `{}`)
	c.commit()
	c.check(indexing.Legacy)
	c.wantEntries("\x00r/0000", "\x00r/0001", "\x00r/0002", "\x01r/0000", "\x01r/0001", "\x01r/0002", "\x01r/0003")
	v := c.e.View()
	defer v.Close()
	root, err := v.Get(layout.MetaKey(layout.IndexPartition, 'f'))
	if want := "01000000000000" + "0000000000000001" + "0000000000000002"; hex.EncodeToString(root) != want || err != nil {
		t.Errorf("the root of the catalog is %x (%v), want %s", root, err, want)
	}

	settleFieldIndexes(t, c.batch, c.indexes(), 0, 1)
	c.adopt(legacyLevel) // the switch is for ever
	c.check(indexing.Current)
	c.wantEntries("\x00r/0001", "\x00r/0002", "\x01r/0003", "\x02\x80\x00\x00\x00\x00\x00\x00\x00\x00r/0000", "\x03r/0001", "\x03r/0002")
}

func TestConversionTakesStepsAndSurvivesRestarts(t *testing.T) {
	const records = 1000
	c := newConversion(t, memdb.New(), records)
	settleAtLevel(t, c.batch, legacyLevel, c.indexes(), 0, 1)
	c.adopt(feature.Totals)
	checkEncoding(t, c.e, c.names, indexing.Current) // it has no misfit
	steps := 0
	for ; c.batch.FieldIndexes().Converting(); steps++ {
		c.check(indexing.Converting)
		c.batch = storage.NewBatch(c.e) // it knows only what the engine has
		c.put(steps, `{"due":false}`)
		c.put(records-1-steps, `{"due":true}`)
		c.commit()
		if work, err := c.batch.FieldIndexes().Convert(); work == 0 || work > 130<<10 || err != nil {
			t.Fatalf("a step has the work %d: %v", work, err)
		}
	}
	c.check(indexing.Current)
	if steps < 4 {
		t.Errorf("the conversion has taken only %d steps", steps)
	}
}

func TestBackfillBeginsAgainWhenTheLevelRises(t *testing.T) {
	c := newConversion(t, memdb.New(), 3000)
	settleAtLevel(t, c.batch, legacyLevel, nil, 0, 1)
	c.adopt(legacyLevel)
	_, err := c.batch.FieldIndexes().Reconcile(0, false)
	if _, _, backfilling := c.batch.FieldIndexes().Backfill(); !backfilling || err != nil {
		t.Fatalf("no backfill is in progress: %v", err)
	}
	settleFieldIndexes(t, c.batch, c.indexes(), 0, 1) // it converts first, and so skips the pending partition
	c.check(indexing.Current)
}

func TestCatalogThatBeginsAtTheLevelNeedsNoConversion(t *testing.T) {
	c := newConversion(t, memdb.New(), 10)
	settleAtLevel(t, c.batch, legacyLevel, c.indexes(), 0, 1)
	c.adopt(feature.Totals)
	k := c.batch.FieldIndexes()
	check(t, k.Discard())
	for k.Clearing() {
		_, err := k.Clear()
		check(t, err)
	}
	c.adopt(feature.Totals)
	checkEncoding(t, c.e, c.due, indexing.Current)
	v := c.e.View()
	defer v.Close()
	if _, err := indexing.NewReader(v).Encoding(3); !errors.Is(err, fieldindex.ErrBuilding) {
		t.Errorf("an unknown index: %v", err)
	}
}

func TestUnreadableMisfitIsLeftToABackfill(t *testing.T) {
	e := &lossyEngine{Engine: memdb.New()}
	c := newConversion(t, e, 10)
	settleAtLevel(t, c.batch, legacyLevel, c.indexes(), 0, 1)
	c.adopt(feature.Totals)
	e.lost = func(key []byte) bool { return slices.Equal(key, layout.AppendItemKey(nil, 0, []byte("r/0004"))) }
	k := c.batch.FieldIndexes()
	if _, err := k.Convert(); err != nil || k.Converting() || !slices.Equal(k.Pending(false), []ring.PartitionID{0}) || k.TakeDamage() != nil {
		t.Fatalf("the partitions %v are pending, want only 0: %v", k.Pending(false), err)
	}
	e.lost = nil
	settleFieldIndexes(t, c.batch, c.indexes(), 0, 1)
	c.check(indexing.Current)
}
