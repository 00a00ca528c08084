package sim

import (
	"time"

	"github.com/ringkv/ringkv/internal/test/check/journal"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// check replays the journals of a view. It adds 1 to count if the view has entries.
func (l *journalWorkload) check(b *book, v journal.View, count *int) {
	entries, err := b.Check(v)
	if err != nil {
		l.w.violate("%w", err)
	}
	l.w.traceEvent("view of a book", uint64(len(v.Prefixes)), uint64(entries))
	*count += min(entries, 1)
}

// checkStored checks all books in a state that the partitions have had since began.
func (l *journalWorkload) checkStored(partition func(ring.PartitionID) engine.Reader, began time.Duration, count *int) {
	for _, b := range l.books {
		v := journal.View{Prefixes: []string{b.Prefix}, Values: map[string][]byte{}, Began: began, End: l.w.now}
		for _, key := range b.Keys() {
			p := l.w.ring.Partition([]byte(key))
			switch item, err := storage.Get(partition(p), p, []byte(key)); {
			case err == nil:
				v.Values[key] = item.Value
			case !isNotFound(err):
				l.w.violate("read key %s: %w", key, err)
			}
		}
		l.check(b, v, count)
	}
}

// checkJournals checks that the stored journals have exactly the entries of the transfers whose records say that they have committed.
func (v *txnChecker) checkJournals() {
	w := v.w
	for _, d := range w.workload.requests {
		switch t, ok := w.journals.transfers[d]; {
		case ok && v.committed[d]:
			_ = t.book.Commit(t.Transfer, nil, w.now-1) // it fails only for results
		case ok:
			t.book.Abort(t.Transfer)
		}
	}
	for _, f := range w.txns.all {
		if d := w.workload.requestOf(f); w.journals.transfers[d].book != nil && v.committed[d] && f.result == resultCommitted {
			w.stats.Journals.countTransfer(f, w.journals.transfers[d].book)
		}
	}
	w.journals.checkStored(func(p ring.PartitionID) engine.Reader { return v.views[p] }, w.now, &w.stats.Journals.BooksChecked)
}

// JournalStats counts what happened with journals. Views without entries do not count.
type JournalStats struct {
	SingleTransfers     int // committed in one partition
	AutoTransfers       int // committed in several, with this protocol
	TwoPhaseTransfers   int
	ThreePhaseTransfers int
	LastAgentTransfers  int // of all these, decided by a last agent
	RecoveredTransfers  int // of all these, finished by a recovery
	Carts               int // of all these, with an entry for each of 60 sellers
	AppendsRefused      int // because their entry exists
	RateRaises          int // changes of the keys that transfers only include
	JournalLists        int // transactions that have listed the entries of a book
	BookSnapshots       int
	EntrySnapshots      int // of the entries of one journal, without its counter
	BookBackups         int // books in backups
	BooksChecked        int // at the end of a run
}

func (s *JournalStats) countTransfer(f *txnRecord, b *book) {
	if b.IsMarket() {
		s.Carts++
	}
	switch protocol := f.plan.Request.Protocol; {
	case len(f.plan.Parts) == 1:
		s.SingleTransfers++
	case protocol == command.TwoPhase:
		s.TwoPhaseTransfers++
	case protocol == command.ThreePhase:
		s.ThreePhaseTransfers++
	default:
		s.AutoTransfers++
	}
	if f.lastAgent != 0 {
		s.LastAgentTransfers++
	}
	if f.finishedBy != "" && f.finishedBy != "coordinator" {
		s.RecoveredTransfers++
	}
}

func (s *JournalStats) add(o *JournalStats) {
	s.SingleTransfers += o.SingleTransfers
	s.AutoTransfers += o.AutoTransfers
	s.TwoPhaseTransfers += o.TwoPhaseTransfers
	s.ThreePhaseTransfers += o.ThreePhaseTransfers
	s.LastAgentTransfers += o.LastAgentTransfers
	s.RecoveredTransfers += o.RecoveredTransfers
	s.Carts += o.Carts
	s.AppendsRefused += o.AppendsRefused
	s.RateRaises += o.RateRaises
	s.JournalLists += o.JournalLists
	s.BookSnapshots += o.BookSnapshots
	s.EntrySnapshots += o.EntrySnapshots
	s.BookBackups += o.BookBackups
	s.BooksChecked += o.BooksChecked
}
