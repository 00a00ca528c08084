package sim

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/internal/test/check/journal"
	"github.com/ringkv/ringkv/internal/test/check/sortedmap"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// journalWorkload is the data of the clients that use journals.
type journalWorkload struct {
	w         *world
	books     []*book // clients use the last one
	transfers map[*clientTxn]bookTransfer
}

// book is a few accounts with their journals.
type book struct {
	*journal.Book
	open bool // its documents exist
}

type bookTransfer struct {
	*journal.Transfer
	book *book
}

// journalClient sends one request after the other for the current book.
type journalClient struct{ txnClient }

const (
	journalClients = 6
	maxEditBytes   = 1 << 10
)

// current returns the book for the next request.
func (l *journalWorkload) current() *book {
	if n := len(l.books); n == 0 || l.books[n-1].Full() {
		newBook := journal.NewBook
		if n%journal.MarketEvery == 1 {
			newBook = journal.NewMarket
		}
		l.books = append(l.books, &book{Book: newBook("journal/", strconv.Itoa(n))})
	}
	return l.books[len(l.books)-1]
}

func (w *world) startJournalClients() {
	for i := range journalClients {
		c := &journalClient{txnClient{w: w, id: 4000 + i}}
		w.after(w.randomDuration(0, time.Second), c.next)
	}
}

func (c *journalClient) next() {
	w := c.w
	if w.clientsStopped {
		return
	}
	b, again := w.journals.current(), func() { w.after(w.thinkTime(60*time.Millisecond), c.next) }
	switch n := w.rng.IntN(20); {
	case !b.open:
		c.open(b, again)
	case n < 1:
		c.rewind(b, again)
	case n < 4:
		c.raiseRates(b, again)
	case n < 7:
		c.listEntries(b, again)
	case n < 9:
		c.snapshot(b, b.Prefix, again)
	case n < 11:
		c.snapshot(b, b.Accounts[w.rng.IntN(journal.Accounts)].Entries(), again)
	default:
		c.transfer(b, again)
	}
}

// open creates the documents of a book, unless they exist.
func (c *journalClient) open(b *book, then func()) {
	d := c.newTxn(nil)
	for _, a := range b.Accounts {
		if a.IsDocument {
			d.req.If = append(d.req.If, test(a.Balance, command.TestAbsent))
			d.req.Then = append(d.req.Then, putOf(a.Balance, []byte(journal.Opening)))
		}
	}
	d.then = func() {
		b.open = b.open || d.answer != nil
		then()
	}
	d.send()
}

// legOps returns the operations of a leg.
func (c *journalClient) legOps(leg *journal.Leg) []command.TxnOp {
	a := leg.Account
	ops := []command.TxnOp{addOf(a.Balance, leg.Amount, new(int64(journal.MinBalance)))}
	if a.IsDocument {
		ops[0].Kind, ops[0].Edit = command.OpAddField, &command.Edit{MaxBytes: maxEditBytes, Field: []byte(journal.BalanceField)}
		ops = append(ops, command.TxnOp{Kind: command.OpPatch, Key: ops[0].Key, Value: leg.Patch, Edit: &command.Edit{MaxBytes: maxEditBytes}})
	}
	key := []byte(a.Journal)
	return append(ops, command.TxnOp{
		Kind: command.OpAppend, Key: key, Value: leg.Value, Range: command.JournalRange(key),
		Edit: &command.Edit{MaxBytes: maxEditBytes, Journal: c.w.rng.Uint64() | 1, Members: []command.EditMember{
			{Name: []byte(journal.MemberBalance), Key: []byte(a.Balance)},
			{Name: []byte(journal.MemberRate), Key: []byte(a.Rate)},
			{Name: []byte(journal.MemberStamp), Value: fmt.Appendf(nil, "%q", time.Unix(0, int64(c.w.now)).UTC().Format(time.RFC3339Nano))},
		}},
	})
}

// newTransfer returns a transfer that is not sent yet.
func (c *journalClient) newTransfer(b *book) (*clientTxn, *journal.Transfer) {
	d, t := c.newTxn(nil), b.Begin(c.w.rng, c.w.now)
	for i := range t.Legs {
		d.req.Then = append(d.req.Then, c.legOps(&t.Legs[i])...)
	}
	c.w.journals.transfers[d] = bookTransfer{t, b}
	return d, t
}

// transfer sends a transfer. Often its client goes on at once, while the commit may still be under way.
func (c *journalClient) transfer(b *book, then func()) {
	w := c.w
	d, t := c.newTransfer(b)
	legOps := len(d.req.Then)
	if w.chance(0.3) {
		d.useToken()
	}
	d.then = func() {
		if d.answer == nil || d.answer.Decision != command.DecideThen {
			then() // checkJournals takes the outcome from the records
			return
		}
		var values [][]byte
		for _, r := range d.answer.Results[:min(legOps, len(d.answer.Results))] {
			if r.Kind != command.OpPatch {
				values = append(values, r.Value)
			}
		}
		if err := b.Commit(t, values, w.now); err != nil {
			w.violate("%w", err)
		}
		switch w.rng.IntN(4) {
		case 0:
			w.after(1, func() { c.snapshot(b, t.Legs[w.rng.IntN(len(t.Legs))].Account.Entries(), then) })
		case 1:
			w.after(1, func() { c.raiseRates(b, then) })
		default:
			then()
		}
	}
	d.send()
}

// rewind sends a transfer that first takes 1 from the counter of a journal. It must fail, because it would replace the last entry. Unless
// it is managed, it must not even get to the append.
func (c *journalClient) rewind(b *book, then func()) {
	d, t := c.newTransfer(b)
	back := addOf(t.Legs[0].Account.Journal, -1, nil)
	back.Managed = c.w.chance(0.7)
	d.req.Then = append([]command.TxnOp{back}, d.req.Then...)
	d.then = func() {
		switch o := d.answer; {
		case o == nil:
		case o.Decision == command.DecideThen:
			c.w.violate("an append has replaced the last entry of %s", t.Legs[0].Account.Journal)
		case len(o.Failed) > 0 && o.Failed[0].Op == command.OpExists && o.Failed[0].Version != 0 && !back.Managed:
			c.w.violate("an ordinary add has changed the counter %s", t.Legs[0].Account.Journal)
		case len(o.Failed) > 0 && o.Failed[0].Op == command.OpExists:
			c.w.stats.Journals.AppendsRefused++
		}
		then()
	}
	d.send()
}

// raiseRates adds 1 to the keys that transfers only include.
func (c *journalClient) raiseRates(b *book, then func()) {
	w, d, began := c.w, c.newTxn(nil), c.w.now
	for _, a := range b.Accounts {
		d.req.Then = append(d.req.Then, addOf(a.Rate, 1, nil))
	}
	d.then = func() {
		if d.answer != nil && len(d.answer.Results) > 0 {
			w.stats.Journals.RateRaises++
			b.Raised(w.workload.number(b.Prefix, d.answer.Results[0].Value), began, w.now)
		}
		then()
	}
	d.send()
}

// listEntries lists the entries of up to 16 journals in one transaction. It locks no counter, so only the range of an append conflicts with it.
func (c *journalClient) listEntries(b *book, then func()) {
	w, d := c.w, c.newTxn(nil)
	v := journal.View{Values: map[string][]byte{}, Began: w.now}
	for _, a := range b.Accounts[:min(len(b.Accounts), command.MaxTxnRanges)] {
		v.Prefixes = append(v.Prefixes, a.Entries())
		d.req.Then = append(d.req.Then, command.TxnOp{
			Kind: command.OpList, Key: []byte(a.Entries()), Range: &command.Range{Limit: command.MaxRangeKeys},
		})
	}
	d.then = func() {
		if d.answer != nil {
			for _, r := range d.answer.Results {
				for _, it := range r.Items {
					v.Values[string(it.Key)] = it.Value
				}
			}
			v.End = w.now
			w.journals.check(b, v, &w.stats.Journals.JournalLists)
		}
		then()
	}
	d.send()
}

// snapshot reads the keys of a book that have a prefix, by a page, a stream or a cut.
func (c *journalClient) snapshot(b *book, prefix string, then func()) {
	w, gateway := c.w, c.w.randomNode()
	if gateway == nil {
		then()
		return
	}
	span, count := sortedmap.Prefix(prefix), &w.stats.Journals.BookSnapshots
	s := w.newSnapshotRead(gateway, span)
	if ring.HasTag([]byte(prefix)) {
		s.partitions, count = []ring.PartitionID{w.ring.Partition([]byte(prefix))}, &w.stats.Journals.EntrySnapshots
	}
	if b.IsMarket() {
		s.limit *= len(b.Accounts)
	}
	s.stalls = 0.2 * float64(w.rng.IntN(2))
	v := journal.View{Prefixes: []string{prefix}, Values: map[string][]byte{}, Began: w.now}
	end := w.atTheLatest(snapshotTimeout+answerSlack, then)
	s.Go(func() {
		ctx, cancel := sched.WithTimeout(context.Background(), s, snapshotTimeout)
		defer cancel()
		switch page, err := s.list(ctx, sortedmap.List(span, 0)); {
		case err == nil && page.Next == nil: // a page from the index may be short
			for _, it := range page.Items {
				v.Values[it.Key] = []byte(it.Value)
			}
			v.End = w.now
			w.journals.check(b, v, count)
		case err != nil && !errors.Is(err, rangeread.ErrMoved) && !errors.Is(err, rangeread.ErrNoMoment):
			w.violate("a snapshot of %s fails: %w", prefix, err)
		}
		end()
	})
}
