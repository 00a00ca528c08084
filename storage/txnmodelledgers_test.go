package storage_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/jsondoc"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// The model reads documents with encoding/json. For the bytes of an edited one it relies on jsondoc, which has a model of its own.

const (
	modelJournal = modelTag + "c"
	maxLedgerOps = 4 // of a branch; each raises the counter by at most 1
	gzipped      = `application/json; ringkv-content-encoding="gzip"`
)

// modelEntries returns the keys of the entries that the model knows.
func modelEntries() (keys []string) {
	for _, n := range []string{"01", "02", "03", "04", "05", "06", "07", "08", "09", "10"} {
		keys = append(keys, modelJournal+"/00000000000000000"+n)
	}
	return keys
}

// journalIsFull reports whether the next transaction could append an entry that the model does not know.
func (m *participant) journalIsFull() bool {
	n, _ := strconv.Atoi(string(m.items[modelJournal].Value))
	return n+maxLedgerOps > len(modelEntries())
}

// TestLedgerModel is TestRangeModel with a journal and documents.
func TestLedgerModel(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		w := newDrawer()
		w.ranges, w.ledgers = true, true
		checkTxnModel(t, w)
	})
}

func drawDocumentKey(t *rapid.T) []byte {
	return []byte(rapid.SampledFrom([]string{modelTag + "a", modelTag + "a", modelTag + "f"}).Draw(t, "document"))
}

func drawLedgerKey(t *rapid.T) []byte {
	if rapid.IntRange(0, 2).Draw(t, "in the journal?") < 2 {
		return drawDocumentKey(t)
	}
	return []byte(rapid.SampledFrom([]string{modelJournal, modelJournal, modelEntries()[0], modelEntries()[1]}).Draw(t, "key"))
}

func drawLedgerValue(t *rapid.T, key []byte) []byte {
	values := []string{`{"n":1}`, `{ "s": "x", "o": {"n": 0} }`, `{"n":"1"}`, "1", "x"}
	if string(key) == modelJournal {
		values = []string{"0", "1", "2", "-1", "x"}
	}
	return []byte(rapid.SampledFrom(values).Draw(t, "value"))
}

func drawField(t *rapid.T) []byte {
	return []byte(rapid.SampledFrom([]string{"/n", "/n", "/s", "/o/n"}).Draw(t, "field"))
}

func drawBound(t *rapid.T) *int64 { return rapid.Ptr(rapid.Int64Range(0, 2), true).Draw(t, "bound") }

// drawLedgerItems replaces the conditions and operations of p.
func drawLedgerItems(t *rapid.T, p *command.Prepare) {
	p.If = nil
	if rapid.IntRange(0, 2).Draw(t, "condition?") == 2 {
		p.If = append(p.If, drawContentsTest(t))
	}
	p.Then = drawLedgerOps(t)
	if p.HasElse {
		p.Else = drawLedgerOps(t)
	}
}

func drawContentsTest(t *rapid.T) command.TxnCondition {
	c := command.TxnCondition{Test: command.Test(rapid.IntRange(9, 12).Draw(t, "test")), Key: drawLedgerKey(t), Field: drawField(t)}
	switch c.Test {
	case command.TestBounds:
		c.Min, c.Max = drawBound(t), drawBound(t)
		if rapid.Bool().Draw(t, "whole value?") {
			c.Field = nil
		}
	case command.TestFieldEquals:
		c.Value = []byte(rapid.SampledFrom([]string{"1", `"x"`, `"1"`}).Draw(t, "scalar"))
	}
	return c
}

func drawLedgerOps(t *rapid.T) []command.TxnOp {
	return insertRanges(t, rapid.SliceOfN(rapid.Custom(drawLedgerOp), 1, maxLedgerOps).Draw(t, "ops"), rapid.SampledFrom([]int{0, 0, 0, 1}))
}

func drawLedgerOp(t *rapid.T) command.TxnOp {
	kinds := []command.OpKind{
		command.OpAppend, command.OpPut, command.OpAppend, command.OpPatch, command.OpAddField, command.OpPut,
		command.OpGet, command.OpStat, command.OpAdd, command.OpDelete,
	}
	op := command.TxnOp{Kind: rapid.SampledFrom(kinds).Draw(t, "op"), Key: drawLedgerKey(t)}
	edit := &command.Edit{MaxBytes: rapid.SampledFrom([]uint32{100, 100, 100, 20}).Draw(t, "limit")}
	ttl := rapid.SampledFrom([]command.Millis{0, 2, 5}).Draw(t, "ttl")
	switch op.Kind {
	case command.OpPut:
		op.Value, op.TTL, op.Punctual = drawLedgerValue(t, op.Key), ttl, ttl != 0 && rapid.Bool().Draw(t, "punctual")
		op.ContentType = rapid.SampledFrom([][]byte{nil, []byte("text/plain"), nil, []byte(gzipped)}).Draw(t, "type")
	case command.OpAdd:
		op.By = 1
	case command.OpPatch:
		op.Value = []byte(rapid.SampledFrom([]string{`{"s":"x"}`, `{"n":null,"o":{"n":2}}`}).Draw(t, "patch"))
		op.Key, op.Edit = drawDocumentKey(t), edit
	case command.OpAddField:
		edit.Field = drawField(t)
		op.Key, op.By, op.Min, op.Edit = drawDocumentKey(t), rapid.Int64Range(-1, 1).Draw(t, "by"), drawBound(t), edit
	case command.OpAppend:
		for i := range rapid.IntRange(0, 2).Draw(t, "includes") {
			edit.Members = append(edit.Members, command.EditMember{Name: fmt.Append(nil, "i", i), Key: drawLedgerKey(t)})
		}
		if rapid.Bool().Draw(t, "stamp?") {
			edit.Members = append(edit.Members, command.EditMember{Name: []byte("at"), Value: []byte(`"noon"`)})
		}
		op.Key, op.Value, op.ContentType, op.TTL = []byte(modelJournal), []byte(`{"n":7}`), []byte("application/json"), ttl
		op.Range, op.Edit = command.JournalRange(op.Key), edit
	}
	return op
}

func includedKeys(op command.TxnOp) (keys []string) {
	if op.Kind != command.OpAppend {
		return nil
	}
	for _, member := range op.Edit.Members {
		if member.Key != nil {
			keys = append(keys, string(member.Key))
		}
	}
	return keys
}

func countAppends(p *command.Prepare) int {
	return len(slices.DeleteFunc(slices.Concat(p.Then, p.Else), func(op command.TxnOp) bool { return op.Kind != command.OpAppend }))
}

func isDocument(it *storage.Item) bool { return it.ContentType != gzipped && json.Valid(it.Value) }

// memberOf returns the text of a member, nil for an absent one.
func memberOf(doc, pointer []byte) []byte {
	for _, name := range strings.Split(string(pointer), "/")[1:] {
		var members map[string]json.RawMessage
		if json.Unmarshal(doc, &members) != nil {
			return nil
		}
		doc = members[name]
	}
	return doc
}

func contentsHold(c command.TxnCondition, it storage.Item, exists bool) bool {
	text := it.Value
	if c.Field != nil {
		if exists && !isDocument(&it) {
			return false
		}
		text = memberOf(it.Value, c.Field)
	}
	switch c.Test {
	case command.TestFieldExists:
		return text != nil
	case command.TestFieldAbsent:
		return text == nil
	case command.TestFieldEquals:
		return string(text) == string(c.Value)
	}
	_, failure := addTo(text, command.TxnOp{Min: c.Min, Max: c.Max})
	return failure == 0
}

// addTo returns the result of an addition to a number. A nil number is absent.
func addTo(number []byte, op command.TxnOp) ([]byte, command.OpFailure) {
	var now *storage.Item
	if number != nil {
		now = &storage.Item{Value: number}
	}
	op.Kind = command.OpAdd
	next, failure := execOp(op, now, 0, 0)
	if failure != 0 {
		return nil, failure
	}
	return next.Value, 0
}

// execEdit executes a patch or an addition to a field, as a put that keeps the TTL and the content type.
func (m *participant) execEdit(op command.TxnOp, b *modelBranch, version command.Version) (command.OpResult, command.OpFailure) {
	now := m.current(b, op.Key)
	if now == nil {
		return command.OpResult{}, command.OpAbsent
	}
	doc, sum, failure := edited(op, now)
	if failure == 0 && len(doc) > int(op.Edit.MaxBytes) {
		failure = command.OpTooLarge
	}
	if failure != 0 {
		return command.OpResult{}, failure
	}
	put := command.TxnOp{Kind: command.OpPut, Key: op.Key, Value: doc, KeepTTL: true, ContentType: []byte(now.ContentType)}
	res, failure := m.execKey(put, b, version)
	res.Value = sum
	return res, failure
}

func edited(op command.TxnOp, it *storage.Item) (doc, sum []byte, failure command.OpFailure) {
	if !isDocument(it) || op.Kind == command.OpPatch && it.Value[0] != '{' {
		return nil, nil, command.OpNotJSON
	}
	if op.Kind == command.OpPatch {
		doc, _ = jsondoc.Merge(it.Value, op.Value)
		return doc, nil, 0
	}
	if _, err := jsondoc.Set(it.Value, op.Edit.Field, []byte("0")); errors.Is(err, jsondoc.ErrAbsent) {
		return nil, nil, command.OpAbsent
	}
	sum, failure = addTo(memberOf(it.Value, op.Edit.Field), op)
	doc, _ = jsondoc.Set(it.Value, op.Edit.Field, sum)
	return doc, sum, failure
}

// execAppend executes an append as an add and a put.
func (m *participant) execAppend(op command.TxnOp, b *modelBranch, version command.Version) (command.OpResult, command.OpFailure) {
	value := strings.TrimSuffix(string(op.Value), "}")
	for _, member := range op.Edit.Members {
		text := string(member.Value)
		switch it := m.current(b, member.Key); {
		case member.Key == nil:
		case it == nil:
			text = "null"
		case !isDocument(it):
			return command.OpResult{}, command.OpNotJSON
		default:
			text = strings.ReplaceAll(string(it.Value), " ", "")
		}
		value += fmt.Sprintf(",%q:%s", member.Name, text)
	}
	value += "}"
	if len(value) > int(op.Edit.MaxBytes) {
		return command.OpResult{}, command.OpTooLarge
	}
	var counterType string
	if b.part.Protects {
		var failure command.OpFailure
		if counterType, failure = m.counterType(op, b); failure != 0 {
			return command.OpResult{}, failure
		}
	}
	res, failure := m.execKey(command.TxnOp{Kind: command.OpAdd, Key: op.Key, By: 1, Min: new(int64(1))}, b, version)
	if failure != 0 {
		return res, failure
	}
	if b.part.Protects {
		b.items[string(op.Key)].ContentType = counterType
	}
	entry := fmt.Appendf(nil, "%s/%019s", op.Key, res.Value)
	b.entries = append(b.entries, string(entry))
	if m.current(b, entry) != nil {
		return res, command.OpExists
	}
	m.execKey(command.TxnOp{Kind: command.OpPut, Key: entry, Value: []byte(value), ContentType: op.ContentType, TTL: op.TTL}, b, version)
	return res, 0
}
