package journal

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"
)

// example is a book with two transfers from a number to a document, and a view of it. The rates rose to 1 between the transfers.
type example struct {
	*Book
	View
	payer, payee *Account
}

func newExample(t *testing.T) *example {
	t.Helper()
	b := NewBook("j/", "0")
	x := &example{Book: b, payer: &b.Accounts[0], payee: &b.Accounts[1]}
	x.View = View{Prefixes: []string{b.Prefix}, Values: map[string][]byte{}, Began: 50, End: 60}
	for id, amounts := range [][]int64{{5, -5}, {-1, 3, -2}} {
		transfer := &Transfer{ID: id, began: time.Duration(10 + 20*id), visible: never}
		for _, amount := range amounts {
			transfer.addLeg(map[bool]*Account{true: x.payer, false: x.payee}[amount < 0], amount)
		}
		b.transfers = append(b.transfers, transfer)
	}
	if err := b.Commit(b.transfers[0], [][]byte{[]byte("5"), []byte("1"), []byte("-5"), []byte("1")}, 15); err != nil {
		t.Fatal(err)
	}
	b.Raised(1, 20, 25)
	x.put(x.payer, 1, 0, 1, "-5", "null")
	x.put(x.payer, 2, 1, 0, "-6", "1")
	x.put(x.payer, 3, 1, 2, "-8", "1")
	x.put(x.payee, 1, 0, 0, `{"balance":5,"last":0}`, "null")
	x.put(x.payee, 2, 1, 1, `{"balance":8,"last":1}`, "1")
	for key, value := range map[string]string{
		x.payer.Journal: "3", x.payer.Balance: "-8", x.payer.Rate: "1",
		x.payee.Journal: "2", x.payee.Balance: `{"balance":8,"last":1}`, x.payee.Rate: "1",
	} {
		x.Values[key] = []byte(value)
	}
	return x
}

func (x *example) put(a *Account, number int64, transfer, leg int, balance, rate string) {
	x.Values[a.Entry(number)] = fmt.Appendf(nil, `{"transfer":%d,"leg":%d,"balance":%s,"rate":%s,"at":"2026-05-04T09:30:00.123Z"}`,
		transfer, leg, balance, rate)
}

// only leaves the entries of the payer in the view, without these.
func (x *example) only(without ...int64) {
	x.Prefixes = []string{x.payer.Entries()}
	for _, number := range without {
		delete(x.Values, x.payer.Entry(number))
	}
}

// trim deletes the payer's entries up to a number, between the times 40 and 45.
func (x *example) trim(upTo int64) {
	x.Trimmed(x.BeginTrim(x.payer, upTo, 40), 45)
	for number := range upTo {
		x.remove(x.payer, number+1)
	}
}

// expire gives all entries of a transfer a TTL.
func (x *example) expire(id int, ttl time.Duration) {
	for i := range x.transfers[id].Legs {
		x.Expire(&x.transfers[id].Legs[i], ttl)
	}
}

func (x *example) remove(a *Account, numbers ...int64) {
	for _, number := range numbers {
		delete(x.Values, a.Entry(number))
	}
}

func TestCheck(t *testing.T) {
	for name, c := range map[string]struct {
		change func(x *example)
		want   string
	}{
		"the whole book":            {func(*example) {}, ""},
		"one journal":               {func(x *example) { x.only() }, ""},
		"before an unknown outcome": {func(x *example) { x.only(2, 3) }, ""},
		"a gap":                     {func(x *example) { x.only(2) }, "a gap"},
		"half of a transfer":        {func(x *example) { x.only(3) }, "only a part"},
		"a lost transfer":           {func(x *example) { x.only(1, 2, 3) }, "was visible"},
		"a duplicate":               {func(x *example) { x.put(x.payer, 4, 1, 2, "-10", "1") }, "a duplicate"},
		"another journal's entry":   {func(x *example) { x.put(x.payer, 4, 1, 1, "-5", "1") }, "nobody has appended"},
		"a wrong included balance":  {func(x *example) { x.put(x.payer, 2, 1, 0, "-8", "1") }, "the replay gives"},
		"a wrong included document": {func(x *example) { x.put(x.payee, 2, 1, 1, `{"balance":8,"last":0}`, "1") }, "the replay gives"},
		"a wrong balance":           {func(x *example) { x.Values[x.payer.Balance] = []byte("-6") }, "its journal gives"},
		"a wrong counter":           {func(x *example) { x.Values[x.payer.Journal] = []byte("2") }, "the counter"},
		"a rate from the future":    {func(x *example) { delete(x.Values, x.payee.Rate) }, "an entry includes"},
		"a falling rate":            {func(x *example) { x.put(x.payer, 3, 1, 2, "-8", "null") }, "the rate falls"},
		"two rates":                 {func(x *example) { x.put(x.payee, 2, 1, 1, `{"balance":8,"last":1}`, "null") }, "the rates"},
		"an outdated rate":          {func(x *example) { x.Raised(2, 26, 27) }, "the rate became 2"},
		"a rate after the answer":   {func(x *example) { x.only(); x.put(x.payer, 1, 0, 1, "-5", "1") }, "the rate became 1"},
		"another answer":            {func(x *example) { x.transfers[0].Legs[1].told.Number = 2 }, "was told"},
		"an aborted transfer":       {func(x *example) { x.Abort(x.transfers[1]) }, "reported as failed"},
		"a later transfer":          {func(x *example) { x.Began, x.End = 20, 25 }, "began at"},
		"legs in another order": {func(x *example) {
			x.put(x.payer, 2, 1, 2, "-7", "1")
			x.put(x.payer, 3, 1, 0, "-8", "1")
		}, "the numbers 3 and 2"},
		"an entry that changes": {func(x *example) {
			_, _ = x.Check(x.View)
			x.put(x.payer, 3, 1, 2, "-8", "2")
		}, "has changed"},
		"a trim":                         {func(x *example) { x.trim(1) }, ""},
		"a trim of unseen legs":          {func(x *example) { x.trim(2) }, ""},
		"a trim of all entries":          {func(x *example) { x.trim(3) }, ""},
		"that without a counter":         {func(x *example) { x.trim(3); x.only() }, ""},
		"a trim under way":               {func(x *example) { x.BeginTrim(x.payer, 1, 40) }, ""},
		"a gap after a trim":             {func(x *example) { x.trim(1); x.remove(x.payer, 2) }, "a gap"},
		"a gap before a trim":            {func(x *example) { x.BeginTrim(x.payer, 1, 61); x.remove(x.payer, 1) }, "a gap"},
		"a gap beside a trim":            {func(x *example) { x.trim(1); x.remove(x.payee, 1) }, "a gap"},
		"a lost end after a trim":        {func(x *example) { x.trim(2); x.remove(x.payer, 3) }, "the counter"},
		"a trim without effect":          {func(x *example) { x.Trimmed(x.BeginTrim(x.payer, 1, 40), 45) }, "after it was trimmed"},
		"a wrong balance after a trim":   {func(x *example) { x.trim(1); x.put(x.payer, 2, 1, 0, "-1", "1") }, "the replay gives"},
		"a duplicate of a trimmed entry": {func(x *example) { x.trim(1); x.put(x.payer, 4, 0, 1, "-13", "1") }, "was told"},
		"a trimmed number twice": {func(x *example) {
			x.trim(3)
			x.only()
			_ = x.Commit(x.transfers[1], bytes.Fields([]byte("-6 1 8 2 -8 2")), 35)
		}, "a duplicate"},
		"expired entries":        {func(x *example) { x.expire(0, 30); x.remove(x.payer, 1) }, ""},
		"expired unseen entries": {func(x *example) { x.expire(1, 30); x.remove(x.payer, 2, 3); x.remove(x.payee, 2) }, ""},
		"an early expiry":        {func(x *example) { x.expire(0, 51); x.remove(x.payer, 1) }, "a gap"},
		"a gap beside a TTL":     {func(x *example) { x.expire(1, 30); x.remove(x.payer, 1) }, "a gap"},
		"expiry after a restore": {func(x *example) { x.expire(0, 51); x.remove(x.payer, 1); x.Aged = 1 }, ""},
		"an early one there":     {func(x *example) { x.expire(0, 52); x.remove(x.payer, 1); x.Aged = 1 }, "a gap"},
		"more gaps than TTLs": {func(x *example) {
			x.expire(1, 30)
			x.remove(x.payer, 2, 3)
			x.put(x.payer, 4, 1, 2, "-8", "1")
		}, "a gap"},
		"an entry that vanishes": {func(x *example) {
			_, _ = x.Check(x.View)
			x.Began, x.End = 70, 80
			x.only(2, 3)
		}, "was visible"},
	} {
		t.Run(name, func(t *testing.T) {
			x := newExample(t)
			c.change(x)
			if _, err := x.Check(x.View); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want an error with %q", err, c.want)
			}
		})
	}
}
