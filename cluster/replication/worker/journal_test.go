package worker_test

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

func journal() string { return tag() + "log" }

func journalEntry(number int64) string { return string(command.EntryKey([]byte(journal()), number)) }

// appendEntry returns the prepare or single of c with one append to journal, which includes the key tag.
func (c txnPart) appendEntry() *worker.Op {
	key := []byte(journal())
	edit := &command.Edit{MaxBytes: 100, Members: []command.EditMember{{Name: []byte("balance"), Key: []byte(tag())}}}
	p := &command.Prepare{
		Protocol: command.Auto, Participants: []ring.PartitionID{0}, Partitions: 2, StartTS: c.age, Ordered: c.ordered || c.attempt > 1,
		Then: []command.TxnOp{{Kind: command.OpAppend, Key: key, Value: []byte("{}"), Range: command.JournalRange(key), Edit: edit}},
	}
	kind := command.KindPrepare
	if c.kind == command.KindSingle {
		kind, p.Protocol = c.kind, command.OnePhase
	}
	return c.command(kind, func(t *command.Txn) { t.Prepare = p })
}

func (a *answer) wantNumber(t *testing.T, want string) {
	t.Helper()
	a.want(t, nil)
	if r := reply(t, a.op.Result); r.Vote == nil || len(r.Vote.Then.Results) != 1 || string(r.Vote.Then.Results[0].Value) != want {
		t.Fatalf("%+v with vote %+v, want number %s", r, r.Vote, want)
	}
}

// The frozen span does not contain the counter, and the command does not name the entry.
func TestFreezeOfTheEntriesDelaysAnAppend(t *testing.T) {
	for _, kind := range []command.Kind{command.KindPrepare, command.KindSingle} {
		m := ready(t)
		m.worker.Freeze(worker.Freeze{
			ID: 1, Partitions: []ring.PartitionID{0}, Limit: worker.MaxFreeze, Done: func([]worker.Holder, bool) {},
			Span: &engine.KeyRange{Start: []byte(journal() + "/"), End: []byte(journal() + "0")},
		})
		appended := m.askAndWait(txnPart{seq: 1, kind: kind}.appendEntry())
		m.thaw(1)
		appended.wantNumber(t, "1")
	}
}

func TestPreparedAppendHoldsItsEntryAndIncludedKeys(t *testing.T) {
	m, holder := ready(t), txnPart{seq: 1}
	m.askAndSettle(holder.appendEntry())
	if f := m.freeze(1, journalEntry(1)); len(f.holders) != 1 {
		t.Errorf("a freeze of the entry finds %+v", f)
	}
	m.thaw(1)
	m.askAndSettle(readKey([]byte(tag())))
	m.askAndSettle(put(0, journalEntry(2), "beyond"))
	get, write := m.askAndWait(readKey([]byte(journalEntry(1)))), m.askAndWait(put(0, tag(), "5"))
	m.askAndSettle(holder.commit())
	get.want(t, nil)
	write.want(t, nil)
	if got := m.get(0, journalEntry(1)); got != `{"balance":null}` {
		t.Errorf("the entry is %s", got)
	}
}

func TestAppendsWaitInTheQueue(t *testing.T) {
	m := ready(t)
	first, second := txnPart{seq: 1, ordered: true}, txnPart{seq: 2, ordered: true}
	a, b := m.ask(first.appendEntry()), m.ask(second.appendEntry()) // while the first is only proposed
	c := m.askAndWait(txnPart{seq: 3, kind: command.KindSingle}.appendEntry())
	a.wantNumber(t, "1")
	b.wantPending(t)
	first.attempt = 2 // it waits behind the others, so the leader must abort attempt 1, which holds no range
	again := m.askAndWait(first.appendEntry())
	b.wantNumber(t, "1")
	m.askAndSettle(second.commit())
	c.wantNumber(t, "2")
	again.wantNumber(t, "3")
}

// The holder locks a key of the journal's range, but not the counter.
func TestAppendWaitsForAReaderOfTheEntries(t *testing.T) {
	m, lister := ready(t), txnPart{seq: 1}
	m.askAndSettle(lister.onRange(command.OpList, &command.Range{Start: []byte(journal() + "/"), Limit: 10}))
	appended := m.askAndWait(txnPart{seq: 2, kind: command.KindSingle}.appendEntry())
	m.askAndSettle(lister.commit())
	appended.wantNumber(t, "1")
}
