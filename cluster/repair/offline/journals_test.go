package offline_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/repair/offline"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// order is a transaction that appends a document to a journal in each of two partitions. In the first it also changes the document.
type order struct {
	*world
	*transfer
	tags [2]string
}

// newOrder returns a cluster whose logs have the documents, counters at 1, and the prepares. The first node has received them.
func newOrder(t *testing.T) *order {
	w := newWorld(t, 1)
	o := &order{world: w, transfer: &transfer{id: command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, groups: w.groups[:2]}}
	for i, g := range o.transfer.groups {
		g.deposed, o.tags[i] = -1, "{"+w.newKey(g)+"}"
		doc, log := []byte(o.tags[i]+"doc"), []byte(o.tags[i]+"log")
		g.propose(&command.Command{Kind: command.KindPut, Key: doc, Value: []byte(`{"n":1}`)})
		g.propose(&command.Command{Kind: command.KindPut, Key: log, Value: []byte("1")})
		prepare := w.about(o.transfer, command.KindPrepare, func(x *command.Txn) {
			x.Prepare = &command.Prepare{
				Protocol: command.Auto, Participants: []ring.PartitionID{0, 1}, Partitions: partitions, StartTS: 1,
				Then: []command.TxnOp{{
					Kind: command.OpAppend, Key: log, Value: []byte("{}"), Range: command.JournalRange(log),
					Edit: &command.Edit{MaxBytes: 100, Members: []command.EditMember{{Name: []byte("was"), Key: doc}}},
				}},
			}
			if i == 0 {
				x.Prepare.Then = append(x.Prepare.Then,
					command.TxnOp{Index: 1, Kind: command.OpPatch, Key: doc, Value: []byte(`{"paid":true}`), Edit: &command.Edit{MaxBytes: 100}},
					command.TxnOp{Index: 2, Kind: command.OpAddField, Key: doc, By: 2, Edit: &command.Edit{MaxBytes: 100, Field: []byte("/n")}})
			}
		})
		prepare.Level = feature.Ledgers
		g.propose(prepare)
		g.has[0] = len(g.entries)
	}
	return o
}

func salvagedValues(t *testing.T, n *offline.Node) (values map[string]string, report string) {
	t.Helper()
	var file bytes.Buffer
	r := must(offline.Salvage(t.Context(), []*offline.Node{n}, &file))
	values, _ = contentsOf(t, &file)
	return values, r.Text([]*offline.Node{n}, time.Now())
}

func TestSalvageSettlesAppendsAndPatches(t *testing.T) {
	for _, bothVoted := range []bool{true, false} {
		o := newOrder(t)
		a, b := o.tags[0], o.tags[1]
		want := map[string]string{a + "doc": `{"n":1}`, a + "log": "1", b + "doc": `{"n":1}`, b + "log": "1"}
		if bothVoted {
			want[a+"doc"], want[a+"log"], want[b+"log"] = `{"n":3,"paid":true}`, "2", "2"
			want[a+"log/0000000000000000002"], want[b+"log/0000000000000000002"] = `{"was":{"n":1}}`, `{"was":{"n":1}}`
		} else {
			o.world.groups[1].has[0]--
		}
		got, report := salvagedValues(t, o.stopped(0))
		if !maps.Equal(got, want) || strings.Contains(report, a+"log") == bothVoted {
			t.Errorf("both have voted: %t; salvaged %v, want %v\n%s", bothVoted, got, want, report)
		}
	}
}

func TestSalvagedCounterKeepsItsMark(t *testing.T) {
	w := newWorld(t, 1)
	g := w.groups[0]
	key := []byte("{" + w.newKey(g) + "}log")
	for _, c := range []*command.Command{
		w.about(&transfer{id: command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, groups: w.groups[:1]}, command.KindSingle, func(x *command.Txn) {
			x.Prepare = &command.Prepare{
				Protocol: command.OnePhase, Participants: []ring.PartitionID{0}, Partitions: partitions, StartTS: 1, Protects: true,
				Then: []command.TxnOp{{Kind: command.OpAppend, Key: key, Range: command.JournalRange(key), Edit: &command.Edit{MaxBytes: 100, Journal: 7}}},
			}
		}),
		{Kind: command.KindPut, Key: key, Value: []byte("9")}, // the partition refuses it
	} {
		c.Level = feature.ProtectedKeys
		g.propose(c)
	}
	g.deposed, g.has[0] = -1, len(g.entries)
	var file bytes.Buffer
	must(offline.Salvage(t.Context(), []*offline.Node{w.stopped(0)}, &file))
	var counter string
	eachItemOf(t, &file, func(it *command.RestoredItem) {
		if bytes.Equal(it.Key, key) {
			counter = string(it.Value) + " " + it.ContentType
		}
	})
	if want := "1 " + keyformat.JournalID("7").CounterType(); counter != want {
		t.Errorf("the counter is %q, want %q", counter, want)
	}
}

// An append that is evaluated without its counter, or without a key that it includes, writes a wrong entry outside of the lost range.
func TestSalvageNamesJournalsWhoseAppendsReadLostKeys(t *testing.T) {
	for _, applied := range []int{2, 3} { // the prepare is in the log, or its vote is in the state
		for lost, named := range map[string]bool{"doc": true, "log": true, "other": false} {
			t.Run(fmt.Sprint(lost, " after entry ", applied), func(t *testing.T) {
				o := newOrder(t)
				g, key := o.world.groups[1], layout.AppendItemKey(nil, 1, []byte(o.tags[1]+lost))
				g.has[0], g.knows[0] = applied, applied
				n := forgetLog(t, o.stopped(0))
				appendToLog(t, n, g, g.entries[applied:])
				e := onDisk(t, n.Engine, badgerdb.Config{Dir: t.TempDir()})
				defer e.Close()
				n.Engine = e
				b := e.Batch()
				if err := errors.Join(b.Delete(key), b.Commit()); err != nil {
					t.Fatal(err)
				}
				recordLost(t, n, key, append(bytes.Clone(key), 0))
				values, report := salvagedValues(t, n)
				right := values[o.tags[1]+"log/0000000000000000002"] == `{"was":{"n":1}}`
				line := fmt.Sprintf("journal %q may be missing or wrong", o.tags[1]+"log")
				if right == named || strings.Contains(report, line) != named {
					t.Errorf("salvaged %v\n%s", values, report)
				}
			})
		}
	}
}

func appendToLog(t *testing.T, n *offline.Node, g *group, entries []raftlog.Entry) {
	t.Helper()
	if len(entries) == 0 {
		return
	}
	var b raftlog.Batch
	b.Append(g.id, entries)
	if err := n.Log.Write(&b, true); err != nil {
		t.Fatal(err)
	}
}
