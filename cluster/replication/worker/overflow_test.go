package worker_test

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// TestLargeResultsAfterALargePut commits two valid entries in one pass: a put of about 1 MB, and a transaction in the same partition that
// gets that key nine times and writes one byte. Each succeeds alone. Together the worker must commit the batch between them.
func TestLargeResultsAfterALargePut(t *testing.T) {
	const (
		maxBatch = 64<<20*15/100 - 4096 // as in storage/badgerdb
		size     = 1_001_700
	)
	m := newTestNode(t)
	m.bootstrap()
	open := func() {
		var err error
		if err = m.engine.Close(); err == nil {
			m.engine, err = m.disk.Open(memdb.Options{MaxBatchBytes: maxBatch})
		}
		if err != nil {
			t.Fatal(err)
		}
		m.open()
	}
	run := func() error {
		for range 20 {
			if err := m.turn(); err != nil {
				return err
			}
		}
		return nil
	}
	open()
	m.settle()

	gets := strings.Fields(strings.Repeat("big ", 9))
	first := m.ask(put(0, keyIn(0, "big"), strings.Repeat("v", size)))
	second := m.ask(txnPart{p: 0, seq: 1, kind: command.KindSingle, gets: gets, puts: []string{"x"}, value: "1"}.op())
	if err := run(); err != nil {
		t.Fatalf("the worker stopped: %v", err)
	}
	first.want(t, nil)
	second.want(t, nil)
	m.worker.Close()
	m.powerCut()
	open()
	if err := run(); err != nil {
		t.Fatalf("the worker stopped after a restart: %v", err)
	}
	if got := m.get(0, keyIn(0, "x")); got != "1" {
		t.Errorf("x is %q, want 1", got)
	}
}

// crampedEngine refuses a value unless it is the first write of its batch, which no estimate foresees.
type crampedEngine struct {
	engine.Engine
	value   string
	refused *int
}

func (e crampedEngine) Batch() engine.Batch { return crampedBatch{e.Engine.Batch(), e} }

type crampedBatch struct {
	engine.Batch
	e crampedEngine
}

func (b crampedBatch) Set(key, value []byte) error {
	if b.Size() > 0 && strings.HasSuffix(string(value), b.e.value) {
		*b.e.refused++
		return engine.ErrTooLarge
	}
	return b.Batch.Set(key, value)
}

func TestEntryThatOverflowsItsBatchGetsTheNextOne(t *testing.T) {
	m, refused := newTestNode(t), 0
	m.wrapEngine = func(e engine.Engine) engine.Engine { return crampedEngine{e, "needs room", &refused} }
	m.bootstrap()
	m.open()
	m.settle()
	writes := []struct {
		p          ring.PartitionID
		key, value string
		version    command.Version
	}{{0, "a", "1", 1}, {1, "b", "2", 1}, {1, "c", "needs room", 2}, {1, "d", "4", 3}}
	var ops []*worker.Op
	var answers []*answer
	for i, w := range writes {
		ops = append(ops, put(w.p, keyIn(w.p, w.key), w.value))
		answers = append(answers, m.ask(ops[i]))
	}
	m.settle()
	for i, w := range writes {
		answers[i].want(t, nil)
		if got := m.get(w.p, keyIn(w.p, w.key)); got != w.value || ops[i].Result.Version != w.version {
			t.Errorf("%s is %q at version %d, want %q at %d", w.key, got, ops[i].Result.Version, w.value, w.version)
		}
	}
	if refused != 1 {
		t.Errorf("the engine refused %d writes, want 1", refused)
	}
}
