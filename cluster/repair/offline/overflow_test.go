package offline_test

import (
	"bytes"
	"testing"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

const needsRoom = "needs room"

// crampedEngine refuses the value needsRoom unless it is the first write of its batch, which no estimate foresees.
type crampedEngine struct{ engine.Engine }

func (e crampedEngine) Batch() engine.Batch { return crampedBatch{e.Engine.Batch()} }

type crampedBatch struct{ engine.Batch }

func (b crampedBatch) Set(key, value []byte) error {
	if b.Size() > 0 && bytes.HasSuffix(value, []byte(needsRoom)) {
		return engine.ErrTooLarge
	}
	return b.Batch.Set(key, value)
}

func TestSalvageAppliesAnEntryThatOverflowsItsBatch(t *testing.T) {
	w, keys := written(t)
	g := w.groups[1]
	keys = append(keys, w.newKey(g))
	g.propose(&command.Command{Kind: command.KindPut, Key: []byte(keys[len(keys)-1]), Value: []byte(needsRoom)})
	g.has[0], g.knows[0] = 2, 0 // both entries are only in the log
	n := w.stopped(0)
	n.Engine = crampedEngine{n.Engine}
	_, found := salvaged(t, n)
	for _, key := range keys {
		if !found[key] {
			t.Errorf("%s is missing", key)
		}
	}
}
