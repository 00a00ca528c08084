package storage

import (
	"strconv"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

// pendingWrites are the effects of a branch on the keys that it reads or writes, in the order of their first use.
type pendingWrites struct {
	writes  []pendingWrite
	index   map[string]int     // of writes by key, if there are many
	results []command.OpResult // memory of the branch's results
}

// indexedFrom is the number of writes from which an index is faster than a linear search.
const indexedFrom = 16

// pendingWrite is the effect of a branch on one key.
type pendingWrite struct {
	key     []byte
	old     layout.Item // as stored
	head    bool        // old has no value and no content type
	exists  bool
	written bool   // by the branch; otherwise the key is unchanged
	value   []byte // if written
	got     []byte // the value of old, once a get has read it; the results of further gets share it

	// The new expiry time: that of old if keepTTL is set; otherwise ttl after the commit, none if ttl is 0.
	keepTTL  bool
	punctual bool // ttl is punctual, and counts from the vote instead
	ttl      command.Millis
	// contentType is that of old after an addition or a touch, and that of the operation after a put.
	contentType []byte
}

// at returns the write of an operation's key. It is valid until the next call. The old value is read only for operations that use it.
func (ws *pendingWrites) at(read source, op *command.TxnOp) (*pendingWrite, error) {
	usesValue := op.Kind.Gets() || op.Kind.Traits().Modifies()
	i, found := ws.find(op.Key)
	if found && (!usesValue || !ws.writes[i].head || ws.writes[i].written) {
		return &ws.writes[i], nil
	}
	get := read.head
	if usesValue {
		get = read.item
	}
	old, err := get(op.Key)
	if err != nil {
		return nil, err
	}
	w := pendingWrite{key: op.Key, old: old, head: !usesValue, exists: old.Exists(), keepTTL: true, contentType: old.ContentType}
	if found { // it was not written
		ws.writes[i] = w
		return &ws.writes[i], nil
	}
	i = ws.add(w)
	return &ws.writes[i], nil
}

// add appends the write of a new key, and returns its position.
func (ws *pendingWrites) add(w pendingWrite) int {
	if ws.index != nil {
		ws.index[string(w.key)] = len(ws.writes)
	}
	ws.writes = append(ws.writes, w)
	return len(ws.writes) - 1
}

func (ws *pendingWrites) find(key []byte) (int, bool) {
	if len(ws.writes) >= indexedFrom && ws.index == nil {
		ws.index = make(map[string]int, cap(ws.writes))
		for i := range ws.writes {
			ws.index[string(ws.writes[i].key)] = i
		}
	}
	if ws.index != nil {
		i, ok := ws.index[string(key)]
		return i, ok
	}
	for i := range ws.writes {
		if string(ws.writes[i].key) == string(key) {
			return i, true
		}
	}
	return 0, false
}

func (w *pendingWrite) put(op *command.TxnOp) {
	w.keepTTL = op.KeepTTL && w.exists && w.keepTTL
	if !op.KeepTTL || !w.exists {
		w.ttl, w.punctual = op.TTL, op.Punctual
	}
	w.exists, w.written, w.value, w.contentType = true, true, op.Value, op.ContentType
}

func (w *pendingWrite) delete() {
	*w = pendingWrite{key: w.key, old: w.old, written: true}
}

// set changes the value and keeps content type and expiry time.
func (w *pendingWrite) set(value []byte) {
	w.exists, w.written, w.value = true, true, value
}

// length returns the length of the current value.
func (w *pendingWrite) length() uint64 {
	if w.written {
		return uint64(len(w.value))
	}
	return w.old.Length
}

// shortValue returns the current value, which must not be chunked.
func (w *pendingWrite) shortValue() []byte {
	if w.written {
		return w.value
	}
	return w.old.Inline
}

// maxNumber is the length of the longest number.
const maxNumber = len("-9223372036854775808")

// number returns the current value as a number, 0 for an absent key.
func (w *pendingWrite) number() (int64, command.OpFailure) {
	if !w.exists {
		return 0, 0
	}
	if w.length() > uint64(maxNumber) {
		return 0, command.OpNotNumber
	}
	n, ok := parseNumber(w.shortValue())
	if !ok {
		return 0, command.OpNotNumber
	}
	return n, 0
}

// parseNumber accepts exactly -?(0|[1-9][0-9]*) within 64 bits.
func parseNumber(v []byte) (int64, bool) {
	digits := v
	if len(v) > 0 && v[0] == '-' {
		digits = v[1:]
	}
	if len(digits) == 0 || digits[0] < '0' || digits[0] > '9' || digits[0] == '0' && len(digits) > 1 {
		return 0, false
	}
	n, err := strconv.ParseInt(string(v), 10, 64)
	return n, err == nil
}

// changes reports whether committing the write changes anything.
func (w *pendingWrite) changes() bool { return w.written && (w.exists || w.old.Exists()) }

// expiresAt returns the expiry time that the key gets when it is committed at clock.
func (w *pendingWrite) expiresAt(clock command.Millis) command.Millis {
	switch {
	case w.keepTTL:
		return w.old.ExpiresAt
	case w.ttl != 0:
		return clock + w.ttl
	}
	return 0
}

// item returns the item that is stored when the write is committed at clock.
func (w *pendingWrite) item(version command.Version, clock command.Millis) layout.Item {
	return layout.Item{
		Version: version, ExpiresAt: w.expiresAt(clock), ContentType: w.contentType, Length: uint64(len(w.value)), Inline: w.value,
		Chunked: layout.IsChunked(uint64(len(w.value))), Punctual: w.punctual || w.keepTTL && w.old.Punctual,
	}
}

// cost is an upper bound of what committing the write adds to a batch: the item, the expiry index, and the chunks of the new
// and the old value, also those of an expired one.
func (w *pendingWrite) cost() int {
	if !w.changes() {
		return 0
	}
	rec := w.item(0, 0)
	n := 1 + int(rec.ChunkCount()) + int(w.old.ChunkCount()) + int(w.old.Stale)
	if w.old.ExpiresAt != 0 {
		n++
	}
	if w.keepTTL || w.ttl != 0 {
		n++
	}
	return layout.ItemFixedMax + len(w.contentType) + len(w.value) + n*layout.WriteCost(len(w.key))
}
