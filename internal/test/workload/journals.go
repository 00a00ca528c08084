package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/check/journal"
	"github.com/ringkv/ringkv/internal/test/serial"
)

const (
	journalPrefix  = "journal/"
	journalWorkers = 4
	// maxEntryTTL lets some entries expire while their book is in use, and the others before later backups.
	maxEntryTTL = time.Second
)

// journals checks transfers that append to journals. Package journal has the accounts and the checks.
type journals struct {
	*run
	mu    sync.Mutex // guards books
	books []*book    // clients use the last one
}

// book is a few accounts with their journals.
type book struct {
	*journal.Book
	open atomic.Bool // its documents exist
}

// forgets reports whether clients trim an account's journal, and give its entries TTLs. The other journals keep all entries, so their
// replay is exact.
func (b *book) forgets(a *journal.Account) bool { return a == &b.Accounts[2] || a == &b.Accounts[3] }

func (j *journals) current() *book {
	j.mu.Lock()
	defer j.mu.Unlock()
	if n := len(j.books); n == 0 || j.books[n-1].Full() {
		newBook := journal.NewBook
		// A contended cart may lock its partitions one after the other. At a distance that takes longer than a strict run allows.
		if n%journal.MarketEvery == 1 && !j.Strict {
			newBook = journal.NewMarket
		}
		j.books = append(j.books, &book{Book: newBook(journalPrefix, strconv.Itoa(n))})
	}
	return j.books[len(j.books)-1]
}

func (j *journals) setUp(ctx context.Context, c *worker) error { return j.current().create(ctx, c) }

// create creates the documents, unless they exist.
func (b *book) create(ctx context.Context, c *worker) error {
	txn := client.NewTxn()
	for _, a := range b.Accounts {
		if a.IsDocument {
			txn.IfAbsent(a.Balance).Put(a.Balance, []byte(journal.Opening))
		}
	}
	_, err := c.Transact(ctx, txn.Else())
	if err == nil {
		b.open.Store(true)
	}
	return err
}

func (j *journals) step(ctx context.Context, c *worker) {
	b, began := j.current(), j.Now()
	switch n := c.rng.IntN(16); {
	case !b.open.Load():
		j.request(c, "opening of a book", began, b.create(ctx, c), "%s", b.Prefix)
	case n < 1:
		j.rewind(ctx, c, b)
	case n < 3:
		j.raiseRates(ctx, c, b)
	case n < 5:
		j.listEntries(ctx, c, b)
	case n < 7:
		j.snapshot(ctx, c, b, "snapshot of a book", b.Prefix)
	default:
		j.transfer(ctx, c, b)
	}
}

func addLegs(txn *client.Txn, t *journal.Transfer) *client.Txn {
	for _, leg := range t.Legs {
		a := leg.Account
		if a.IsDocument {
			txn.AddField(a.Balance, journal.BalanceField, leg.Amount, client.AtLeast(journal.MinBalance))
			txn.Patch(a.Balance, json.RawMessage(leg.Patch))
		} else {
			txn.Add(a.Balance, leg.Amount, client.AtLeast(journal.MinBalance))
		}
		options := []client.AppendOption{
			client.Include(journal.MemberBalance, a.Balance), client.Include(journal.MemberRate, a.Rate), client.Stamp(journal.MemberStamp),
		}
		if leg.TTL > 0 {
			options = append(options, client.TTL(leg.TTL))
		}
		txn.AppendJSON(a.Journal, json.RawMessage(leg.Value), options...)
	}
	return txn
}

// transfer makes a transfer. Its client goes on at once, while the commit may still be under way.
func (j *journals) transfer(ctx context.Context, c *worker, b *book) {
	began := j.Now()
	t := b.Begin(c.rng, began)
	for i := range t.Legs {
		if b.forgets(t.Legs[i].Account) && c.rng.IntN(3) == 0 {
			b.Expire(&t.Legs[i], between(c.rng, time.Millisecond, maxEntryTTL).Truncate(time.Millisecond))
			j.Add(CountExpiring, 1)
		}
	}
	result, err := c.Transact(ctx, addLegs(client.NewTxn(AnyProtocol(c.rng)...), t))
	j.request(c, journalTransfer, began, err, "%d of %s", t.ID, b.Prefix)
	if outcomeOf(err) == serial.Aborted {
		b.Abort(t)
	}
	if err != nil {
		return
	}
	var values [][]byte
	for _, r := range result.Results {
		if r.Value != nil { // a patch has none
			values = append(values, r.Value)
		}
	}
	if err := b.Commit(t, values, j.Now()); err != nil {
		j.Fail("%v", err)
	}
	j.Add(fmt.Sprintf("transfers with journals in protocol %q", result.Protocol), 1)
	if b.IsMarket() {
		j.Add(CountCarts, 1)
	}
	leg := c.rng.IntN(len(t.Legs))
	var number int64 // of that leg's entry; 0 if the results were lost
	if len(values) == 2*len(t.Legs) {
		number, _ = strconv.ParseInt(string(values[2*leg+1]), 10, 64) // Commit has checked it
	}
	switch a, n := t.Legs[leg].Account, c.rng.IntN(4); {
	case n == 0:
		j.raiseRates(ctx, c, b)
	case n == 1 && number > 0:
		j.readUpTo(ctx, c, b, a, number)
	case number > 0 && b.forgets(a):
		j.trim(ctx, c, b, a, 1+c.rng.Int64N(number))
		fallthrough
	default:
		j.snapshot(ctx, c, b, entriesSnapshot, a.Entries())
	}
}

// The kinds of requests that show the progress of the part.
const (
	journalTransfer = "transfer with journals"
	entriesSnapshot = "snapshot of the entries of a journal"
)

// rewind sends a transfer that first sets the counter of a journal with entries to 0. It must fail, because it would replace entry 1.
// If the counter is protected, a managed transfer tries the same.
func (j *journals) rewind(ctx context.Context, c *worker, b *book) {
	began := j.Now()
	t := b.Begin(c.rng, began)
	b.Abort(t)
	leg := slices.IndexFunc(t.Legs, func(leg journal.Leg) bool { return !b.forgets(leg.Account) })
	if leg < 0 { // entry 1 may be gone
		return
	}
	key := t.Legs[leg].Account.Journal
	_, err := c.Transact(ctx, addLegs(client.NewTxn(AnyProtocol(c.rng)...).IfNumber(key, client.AtLeast(1)).Put(key, []byte("0")), t))
	if errors.Is(err, client.ErrProtected) {
		j.Add("puts of a protected counter", 1)
		managed := client.NewTxn(append(AnyProtocol(c.rng), client.Managed())...)
		_, err = c.Transact(ctx, addLegs(managed.PutAs(key, keyformat.AdoptedID.CounterType(), []byte("0")), t))
	}
	if errors.Is(err, client.ErrNotAJournal) || errors.Is(err, client.ErrUpgradePending) { // the feature level has just risen
		c = c.exempt()
	}
	j.request(c, "append behind the last entry", began, err, "%d of %s", t.ID, b.Prefix)
	refused, ok := errors.AsType[*client.TxnFailedError](err)
	switch {
	case err == nil:
		j.Fail("an append has replaced an entry of %s", key)
	case ok && slices.ContainsFunc(refused.Failed, func(f api.TxnFailure) bool { return f.Code == api.FailedExists }):
		j.Add("appends whose entry exists", 1)
	}
}

// trim deletes the entries of a journal up to a number that was acknowledged.
func (j *journals) trim(ctx context.Context, c *worker, b *book, a *journal.Account, upTo int64) {
	began := j.Now()
	t := b.BeginTrim(a, upTo, began)
	_, err := c.Transact(ctx, client.NewTxn(AnyProtocol(c.rng)...).DeleteRange(client.Range{Prefix: a.Entries(), End: a.Entry(upTo + 1)}))
	j.request(c, "trim of a journal", began, err, "%s up to %d", a.Journal, upTo)
	if err == nil {
		b.Trimmed(t, j.Now())
		j.Add(CountTrims, 1)
	}
}

// raiseRates adds 1 to the keys that transfers only include.
func (j *journals) raiseRates(ctx context.Context, c *worker, b *book) {
	began, txn := j.Now(), client.NewTxn(AnyProtocol(c.rng)...)
	for _, a := range b.Accounts {
		txn.Add(a.Rate, 1)
	}
	result, err := c.Transact(ctx, txn)
	j.request(c, "change of rates", began, err, "%s", b.Prefix)
	if err != nil || len(result.Results) == 0 {
		return
	}
	rate, err := result.Results[0].Int()
	if err != nil {
		j.Fail("a rate of %s: %v", b.Prefix, err)
	}
	b.Raised(rate, began, j.Now())
}

// listEntries lists the entries of up to 16 journals in one transaction. It locks no counter, so only the range of an append conflicts with it.
func (j *journals) listEntries(ctx context.Context, c *worker, b *book) {
	v, txn := journal.View{Values: map[string][]byte{}, Began: j.Now()}, client.NewTxn(AnyProtocol(c.rng)...)
	for _, a := range b.Accounts[:min(len(b.Accounts), api.MaxTxnRanges)] {
		v.Prefixes = append(v.Prefixes, a.Entries())
		txn.List(client.Range{Prefix: a.Entries()}, api.MaxRangeKeys)
	}
	result, err := c.Transact(ctx, txn)
	j.request(c, "list of entries", v.Began, err, "%s", b.Prefix)
	if err != nil || result.Lost {
		return
	}
	for _, r := range result.Results {
		for _, it := range r.Items {
			v.Values[it.Key] = it.Value
		}
	}
	v.End = j.Now()
	j.replay(b, v, CountReplayed)
}

// snapshot checks the keys of a book that have a prefix.
func (j *journals) snapshot(ctx context.Context, c *worker, b *book, kind, prefix string) {
	began := j.Now()
	values, err := snapshotValues(ctx, c, prefix)
	j.request(c, kind, began, err, "%s: %d keys", prefix, len(values))
	if err == nil {
		j.replay(b, journal.View{Prefixes: []string{prefix}, Values: values, Began: began, End: j.Now()}, CountReplayed)
	}
}

func snapshotValues(ctx context.Context, c *worker, prefix string) (map[string][]byte, error) {
	values := map[string][]byte{}
	for item, err := range c.List(ctx, client.ListOptions{Prefix: prefix, Snapshot: true}) {
		if err != nil {
			return nil, err
		}
		values[item.Key] = item.Value
	}
	return values, nil
}

// readUpTo reads a journal as a consumer does. It must get to an acknowledged number, or report that the next entry is gone. Nobody restores
// these journals.
func (j *journals) readUpTo(ctx context.Context, c *worker, b *book, a *journal.Account, acknowledged int64) {
	began := j.Now()
	var last int64
	var err error
	allGone := func(upTo int64) bool {
		for upTo > 0 && b.MayBeGone(a, upTo, j.Now()) {
			upTo--
		}
		return upTo == 0
	}
	for e, failed := range c.Entries(ctx, a.Journal, client.JournalPosition{}) {
		if err = failed; err != nil {
			break
		}
		if n := e.Position.Number; n != last+1 && (last > 0 || !allGone(n-1)) {
			j.Fail("a consumer of %s gets entry %d in the place of %d", a.Journal, n, last+1)
		}
		last = e.Position.Number
	}
	if errors.Is(err, client.ErrTrimmed) { // an answer, which is judged below
		c = c.exempt()
	}
	j.request(c, "read of a journal", began, err, "%s: up to entry %d", a.Journal, last)
	endsEarly := err == nil && last < acknowledged && (last > 0 || !allGone(acknowledged))
	falseGap := errors.Is(err, client.ErrTrimmed) && !b.MayBeGone(a, last+1, j.Now())
	if endsEarly || falseGap || errors.Is(err, client.ErrJournalChanged) {
		j.Fail("a consumer of %s ends at entry %d after %d was acknowledged: %v", a.Journal, last, acknowledged, err)
	}
}

func (j *journals) replay(b *book, v journal.View, count string) {
	entries, err := b.Check(v)
	if err != nil {
		j.Fail("%v", err)
	}
	j.Add(count, entries)
}

func (j *journals) readAll(ctx context.Context, c *worker) error {
	began := j.Now()
	values, err := snapshotValues(ctx, c, journalPrefix)
	if err == nil {
		j.replayAll(journal.View{Values: values, Began: began, End: j.Now()}, CountReplayed)
	}
	return err
}

func (j *journals) sawSnapshot(values map[string][]byte, began, end time.Duration) {
	j.sawRestored(values, began, end, 0)
}

func (j *journals) sawRestored(values map[string][]byte, began, end, aged time.Duration) {
	j.replayAll(journal.View{Values: values, Began: began, End: end, Aged: aged}, CountReplayedInBackups)
}

// replayAll checks each book with its part of a view of all keys.
func (j *journals) replayAll(v journal.View, count string) {
	byBook := map[string]map[string][]byte{}
	for key, value := range v.Values {
		if prefix, _, _ := strings.Cut(key, "{"); strings.HasPrefix(key, journalPrefix) {
			if byBook[prefix] == nil {
				byBook[prefix] = map[string][]byte{}
			}
			byBook[prefix][key] = value
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, b := range j.books {
		v.Prefixes, v.Values = []string{b.Prefix}, byBook[b.Prefix]
		j.replay(b, v, count)
	}
}

func (j *journals) check() {}
