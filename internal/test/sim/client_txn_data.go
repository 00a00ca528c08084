package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/internal/test/serial"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// txnWorkload is the data that transactions use: lists that grow, accounts with a sum of 0, an item that is stored under one of
// several keys, and counters for idempotency keys.
type txnWorkload struct {
	w            *world
	recorder     *serial.Recorder
	handles      int
	values       serial.Value
	tokens       int
	lists        map[string]map[command.Version][]serial.Value // all known versions of lists
	requests     []*clientTxn
	byRequest    map[*txn.Request]*clientTxn
	versionReads []versionRead
	itemExists   bool
}

const (
	listKeys    = 6
	accountKeys = 4
	itemKeys    = 4
	lowest      = -60 // minimum balance of an account
)

func listKey(i int) string    { return "list/" + strconv.Itoa(i) }
func accountKey(i int) string { return "account/" + strconv.Itoa(i) }
func itemKey(i int) string    { return "item/" + strconv.Itoa(i) }

func newTxnWorkload(w *world) txnWorkload {
	return txnWorkload{
		w: w, recorder: serial.NewRecorder(func() serial.Time { return serial.Time(w.now) }),
		lists:     make(map[string]map[command.Version][]serial.Value),
		byRequest: make(map[*txn.Request]*clientTxn),
	}
}

// versionRead is a read that returned only versions of lists. Their contents may become known later.
type versionRead struct {
	handle   int // number in the history
	keys     []string
	versions []command.Version
}

func (l *txnWorkload) begin(client int, ops []serial.Op) (*serial.Handle, int) {
	l.handles++
	return l.recorder.Begin(serial.Client(client), ops...), l.handles - 1
}

// newValue returns a unique value.
func (l *txnWorkload) newValue() serial.Value {
	l.values++
	return l.values
}

// recordList records the contents of a list at a version.
func (l *txnWorkload) recordList(key string, v command.Version, list []serial.Value) {
	if v == 0 {
		if len(list) > 0 {
			l.w.violate("list %s is %v without a version", key, list)
		}
		return
	}
	if l.lists[key] == nil {
		l.lists[key] = make(map[command.Version][]serial.Value)
	}
	if old, ok := l.lists[key][v]; ok && !slices.Equal(old, list) {
		l.w.violate("list %s has two contents at version %d: %v and %v", key, v, old, list)
	}
	l.lists[key][v] = list
}

// encodeList returns the stored form of a list, sometimes with long padding.
func (l *txnWorkload) encodeList(list []serial.Value) []byte {
	var b []byte
	for i, v := range list {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendInt(b, int64(v), 10)
	}
	if l.w.chance(0.05) {
		b = append(b, ';')
		b = append(b, strings.Repeat("x", l.w.rng.IntN(6000))...)
	}
	return b
}

func decodeList(b []byte) ([]serial.Value, error) {
	s, _, _ := strings.Cut(string(b), ";")
	if s == "" {
		return nil, nil
	}
	var list []serial.Value
	for f := range strings.SplitSeq(s, ",") {
		v, err := strconv.ParseInt(f, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("list %q: %w", s, err)
		}
		list = append(list, serial.Value(v))
	}
	return list, nil
}

// readList decodes and records a list that was read.
func (l *txnWorkload) readList(key string, value []byte, v command.Version) []serial.Value {
	list, err := decodeList(value)
	if err != nil {
		l.w.violate("key %s: %w", key, err)
	}
	l.recordList(key, v, list)
	return list
}

// number decodes the value of an account or counter.
func (l *txnWorkload) number(key string, value []byte) int64 {
	if len(value) == 0 {
		return 0
	}
	n, err := strconv.ParseInt(string(value), 10, 64)
	if err != nil {
		l.w.violate("key %s: %w", key, err)
	}
	return n
}

// checkSnapshot checks the invariants of accounts and item in the results of one transaction.
func (l *txnWorkload) checkSnapshot(results []command.OpResult, placed bool) {
	var sum int64
	accounts, items, there := 0, 0, 0
	for i := range results {
		r := &results[i]
		key := string(r.Key)
		switch {
		case r.Kind != command.OpGet:
		case strings.HasPrefix(key, "account/"):
			accounts++
			sum += l.number(key, r.Value)
		case strings.HasPrefix(key, "item/"):
			items++
			if r.Exists {
				there++
			}
		}
	}
	if accounts == accountKeys && sum != 0 {
		l.w.violate("a transaction read accounts with a sum of %d", sum)
	}
	if items == itemKeys {
		l.checkItem(there, placed)
	}
}

// checkItem checks that at most one key holds the item, and exactly one if the item existed before the read.
func (l *txnWorkload) checkItem(there int, placed bool) {
	if there > 1 || placed && there == 0 {
		l.w.violate("a transaction read the item under %d keys", there)
	}
}

// The parts that requests are made of.

func getOf(key string) command.TxnOp { return command.TxnOp{Kind: command.OpGet, Key: []byte(key)} }

func putOf(key string, value []byte) command.TxnOp {
	return command.TxnOp{Kind: command.OpPut, Key: []byte(key), Value: value, ContentType: []byte("text/plain")}
}

func addOf(key string, by int64, least *int64) command.TxnOp {
	return command.TxnOp{Kind: command.OpAdd, Key: []byte(key), By: by, Min: least}
}

func test(key string, t command.Test) command.TxnCondition {
	return command.TxnCondition{Test: t, Key: []byte(key)}
}

// sameOutcome reports whether two answers are equal.
func sameOutcome(a, b *txn.Outcome) bool {
	return a.Decision == b.Decision && a.ID == b.ID &&
		slices.EqualFunc(a.Results, b.Results, func(x, y command.OpResult) bool {
			return x.Index == y.Index && x.Kind == y.Kind && x.Exists == y.Exists && x.Version == y.Version &&
				string(x.Value) == string(y.Value) && string(x.Key) == string(y.Key) && x.Deleted == y.Deleted &&
				slices.EqualFunc(x.Items, y.Items, sameItem)
		}) &&
		slices.EqualFunc(a.Failed, b.Failed, func(x, y txn.Failure) bool {
			return x.In == y.In && x.Index == y.Index && x.Version == y.Version && x.Op == y.Op
		})
}

func sameItem(a, b command.ListedItem) bool {
	return string(a.Key) == string(b.Key) && string(a.Value) == string(b.Value) && a.Version == b.Version
}
