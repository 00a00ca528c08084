// Package journal checks transfers that append to journals. It sends no requests: the simulator and the checked workload do, and report
// the answers.
//
// A Book has a few accounts. Each has a balance, a journal and a rate under one tag. A leg of a transfer adds to a balance, and appends an
// entry that includes the new balance and the rate. No transfer writes a rate. Other transactions add 1 to all rates of a book together.
// A market is a book with 61 accounts. Each of its transfers is a cart, which pays 60 sellers.
// Entries may be trimmed or expire. A view may lack only those, and their numbers stay taken.
package journal

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"
)

const (
	// Accounts is the number of accounts of a book, unless it is a market.
	Accounts = 4
	// Sellers is the number of accounts that a cart pays.
	Sellers = 60
	// MarketEvery is the distance between the markets in a series of books.
	MarketEvery = 6
	// MinBalance is the lower bound of every addition to a balance. Balances begin at 0.
	MinBalance = -40
	// maxTransfers keeps a book below 100 keys, so that one page lists it.
	maxTransfers = 28
	// maxCarts is that number for a market. A cart costs as much as 30 transfers.
	maxCarts = 3
)

// Names of the members that an append adds to an entry, and the pointer to the balance in a document.
const (
	MemberBalance = "balance"
	MemberRate    = "rate"
	MemberStamp   = "at"
	BalanceField  = "/balance"
)

// Account has the keys of an account.
type Account struct {
	Balance, Journal, Rate string
	// IsDocument says that Balance is a JSON object, which must be created with the value Opening. Otherwise it is a number, or absent.
	IsDocument bool
}

// Opening is the first value of a document.
const Opening = `{"balance":0}`

// Entries returns the prefix of the journal's entries.
func (a *Account) Entries() string { return a.Journal + "/" }

// Entry returns the key of an entry. It does not call the code under test.
func (a *Account) Entry(number int64) string { return fmt.Sprintf("%s%019d", a.Entries(), number) }

// Book is the history of the keys with one prefix. Its methods may be called from any goroutine.
type Book struct {
	Prefix   string
	Accounts []Account

	mu        sync.Mutex // guards what follows, and the unexported fields of transfers and legs
	transfers []*Transfer
	raises    []raise
	trims     []*Trim
}

// Transfer is one transaction.
type Transfer struct {
	ID   int
	Legs []Leg // in the order of the operations

	outcome outcome
	began   time.Duration
	visible time.Duration // from then on every read must show it; never, if nobody has seen it
}

type outcome uint8

const (
	unknown outcome = iota
	committed
	aborted
)

const never = time.Duration(1<<63 - 1)

// Leg is an addition to a balance, then for a document the patch Patch, and then an append of Value.
type Leg struct {
	Account      *Account
	Amount       int64
	Value, Patch []byte
	TTL          time.Duration // of the entry, 0 for none

	told   *Result // by the transfer's answer
	number int64   // of the entry in the first view that had it, 0 before
	stored string  // its value there
}

// Result is what an answer says about a leg.
type Result struct{ Balance, Number int64 }

// raise is an acknowledged change of the rates.
type raise struct {
	rate       int64
	began, end time.Duration
}

// NewBook returns a book whose tags contain name. Half of its accounts are documents.
func NewBook(prefix, name string) *Book { return newBook(prefix, name, Accounts) }

// NewMarket is NewBook for a market.
func NewMarket(prefix, name string) *Book { return newBook(prefix, name, Sellers+1) }

// IsMarket reports whether the transfers of b are carts.
func (b *Book) IsMarket() bool { return len(b.Accounts) > Accounts }

func newBook(prefix, name string, accounts int) *Book {
	b := &Book{Prefix: prefix + name + "/", Accounts: make([]Account, accounts)}
	for i := range b.Accounts {
		tag := fmt.Sprintf("%s{%s.%d}", b.Prefix, name, i)
		b.Accounts[i] = Account{Balance: tag + "balance", Journal: tag + "log", Rate: tag + "rate", IsDocument: i%2 == 1}
	}
	return b
}

// Full reports whether clients should move on to another book.
func (b *Book) Full() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.transfers) >= maxTransfers || b.IsMarket() && len(b.transfers) >= maxCarts
}

// Begin draws a transfer, whose outcome is unknown until Commit or Abort. One in four appends twice to the payer's journal.
func (b *Book) Begin(rng *rand.Rand, now time.Duration) *Transfer {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := &Transfer{ID: len(b.transfers), began: now, visible: never}
	b.transfers = append(b.transfers, t)
	if b.IsMarket() {
		b.fillCart(t, rng)
		return t
	}
	order, amount := rng.Perm(Accounts), 1+rng.Int64N(20)
	if rng.IntN(4) == 0 {
		t.addLeg(&b.Accounts[order[0]], -1)
		t.addLeg(&b.Accounts[order[1]], amount+1)
	} else {
		t.addLeg(&b.Accounts[order[1]], amount)
	}
	t.addLeg(&b.Accounts[order[0]], -amount)
	return t
}

// fillCart draws a buyer, who deposits the price of a cart and pays it to all other accounts.
func (b *Book) fillCart(t *Transfer, rng *rand.Rand) {
	order, price := rng.Perm(len(b.Accounts)), 1+rng.Int64N(20)
	buyer := &b.Accounts[order[0]]
	t.addLeg(buyer, Sellers*price)
	for _, seller := range order[1:] {
		t.addLeg(&b.Accounts[seller], price)
	}
	t.addLeg(buyer, -Sellers*price)
}

func (t *Transfer) addLeg(a *Account, amount int64) {
	leg := Leg{Account: a, Amount: amount, Value: fmt.Appendf(nil, `{"transfer":%d,"leg":%d}`, t.ID, len(t.Legs))}
	if a.IsDocument {
		leg.Patch = fmt.Appendf(nil, `{"last":%d}`, t.ID)
	}
	t.Legs = append(t.Legs, leg)
}

// Commit records that t has committed by the time now. values has those of the results of its additions and appends, in their order. It is
// nil if the results were lost.
func (b *Book) Commit(t *Transfer, values [][]byte, now time.Duration) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	t.outcome, t.visible = committed, min(t.visible, now)
	if values == nil {
		return nil
	}
	if len(values) != 2*len(t.Legs) {
		return b.wrap(fmt.Errorf("transfer %d has %d legs, and the results %q", t.ID, len(t.Legs), values))
	}
	for i := range t.Legs {
		balance, badBalance := strconv.ParseInt(string(values[2*i]), 10, 64)
		number, badNumber := strconv.ParseInt(string(values[2*i+1]), 10, 64)
		if err := cmp.Or(badBalance, badNumber); err != nil {
			return b.wrap(fmt.Errorf("a result of transfer %d: %w", t.ID, err))
		}
		t.Legs[i].told = &Result{balance, number}
	}
	return nil
}

// Abort records that t has had no effect, and will have none.
func (b *Book) Abort(t *Transfer) {
	b.mu.Lock()
	defer b.mu.Unlock()
	t.outcome = aborted
}

// Raised records that a transaction between two times has changed all rates to this one.
func (b *Book) Raised(rate int64, began, end time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.raises = append(b.raises, raise{rate, began, end})
}

// Keys returns all keys that the book can have so far.
func (b *Book) Keys() (keys []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.Accounts {
		a := &b.Accounts[i]
		keys = append(keys, a.Balance, a.Journal, a.Rate)
	}
	legs := map[*Account]int64{}
	for _, t := range b.transfers {
		for _, leg := range t.Legs {
			legs[leg.Account]++
			keys = append(keys, leg.Account.Entry(legs[leg.Account]))
		}
	}
	return keys
}

func (b *Book) wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("book %s: %w", b.Prefix, err)
}
