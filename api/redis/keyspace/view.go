package keyspace

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// TTL is a time to live in milliseconds.
type TTL int64

const (
	// Forever is the TTL of a key that does not expire.
	Forever TTL = 0
	// KeepTTL stands for the TTL that the key has.
	KeepTTL TTL = -1
	// MaxTTL is the longest TTL.
	MaxTTL = TTL(api.MaxTTL / time.Millisecond)
)

// stored returns t for the state machine. That adds it to a clock which is rounded down, so one more keeps a key from expiring early.
func (t TTL) stored() command.Millis {
	if t <= Forever {
		return 0
	}
	return command.Millis(t) + 1
}

// ttlOf undoes stored, so that no client sees a longer TTL than it has set.
func ttlOf(left time.Duration) TTL {
	if left == 0 {
		return Forever
	}
	return max(TTL(left.Milliseconds())-1, 1)
}

// Item is the state of a key. Nobody changes the bytes of its Value.
type Item struct {
	Exists      bool
	Value       []byte
	ContentType string // "" means application/octet-stream
	TTL         TTL
}

// View is the key space as one attempt of a Job sees it. It reads each key once, and keeps the writes to itself.
//
// Its first error is kept. From then on all keys seem absent, and the attempt has no effect. So commands handle no errors.
type View struct {
	ctx  context.Context //nolint:containedctx // of the attempt, which the View does not outlive
	db   *DB
	err  error
	base *View // has the earlier jobs of the round; nil for the first
	many bool  // ReadMany has read the keys, so MaxKeys does not apply

	missedAt time.Time // end of the last read that has found a key absent

	reserved  [][]byte       // keys whose entries began with oldTTL
	freshTTLs map[string]TTL // of these; nil until TimeLeft needs one

	entries  map[string]*entry
	used     []*entry // in the order of their first use
	tooLarge [][]byte // see Prefetch
	sparse   bool     // tooLarge was set, so entries may have versions without values
	loaded   int64    // memory of the values read
	reads    int      // 1 for each read of one moment, and unconfirmed for any other
	written  int      // bytes of the keys in used, and of the values written
	replied  int      // bytes of the strings that Keep has seen

	held, kept, scratch, taken int64 // memory: of entries, of replies, of the running command, and the most that all three have had
}

// entry is what a View knows of a key.
type entry struct {
	Item

	key     []byte
	fetched bool            // Item began as the stored one
	version command.Version // of that
	dueAt   time.Time       // its deadline is no earlier; zero without one, or if the key is reserved
	used    bool
	read    bool // the reply or the writes depend on version
	// What the View has changed: the value or the existence, and the TTL.
	newValue, newTTL bool
	assigned         bool // the key was set or deleted, not only modified by PutCounter or PutDraft
	outdated         bool // an earlier job of the round has changed it since version
	oldTTL           bool // a reservation has read the TTL, perhaps before the job arrived

	draft         Draft // if not nil, it has the value
	written, held int   // the shares of the value in the sums of the View
}

// unconfirmed is the least value of View.reads at which a commit must confirm the reads.
const unconfirmed = 2

// Context returns the context of the attempt, with its deadline and its claim.
func (v *View) Context() context.Context { return v.ctx }

// Err returns the first error, an *Error.
func (v *View) Err() error { return v.err }

// Fail ends the attempt without effect, unless err is nil.
func (v *View) Fail(err error) {
	if v.err == nil {
		v.err = ErrorOf(err, false)
	}
}

// Running reports whether the attempt has no error and has time left. A command calls it in loops that may be slow.
func (v *View) Running() bool {
	v.Fail(v.ctx.Err())
	return v.err == nil
}

// Get returns the state of a key.
func (v *View) Get(key []byte) Item {
	it := v.Describe(key)
	if it.Exists {
		e := v.entry(key)
		it.Value = e.value()
		v.count(e)
	}
	return it
}

// Describe is Get without the value. It encodes no Draft.
func (v *View) Describe(key []byte) Item {
	e := v.use(key)
	if !e.fetched && !e.newValue {
		v.Fail(v.fetch([][]byte{key}))
	}
	if v.err != nil {
		return Item{}
	}
	e.read = e.read || !e.newValue
	return Item{Exists: e.Exists, ContentType: e.ContentType, TTL: e.TTL}
}

// TimeLeft returns the TTL of a key, for a command that depends on its amount. No condition confirms that, so it must be read after the
// job has arrived. If this read finds another version, the commit fails.
func (v *View) TimeLeft(key []byte) TTL {
	ttl, e := v.Describe(key).TTL, v.entry(key)
	if ttl == Forever || !e.oldTTL || e.newTTL {
		return ttl
	}
	round := cmp.Or(v.base, v)
	if round.freshTTLs == nil {
		v.Fail(round.readTTLs(v.ctx))
	}
	if v.err == nil {
		e.TTL, e.oldTTL = round.freshTTLs[string(key)], false
	}
	return e.TTL
}

// readTTLs reads the TTLs of all reserved keys, so that a pipeline needs no read for each.
func (v *View) readTTLs(ctx context.Context) error {
	items, err := v.db.store.ReadEach(ctx, v.reserved)
	if err != nil {
		return err
	}
	v.freshTTLs = make(map[string]TTL, len(items))
	for i, key := range v.reserved {
		v.freshTTLs[string(key)] = ttlOf(items[i].TTL)
	}
	return nil
}

// Exists reports whether a key exists. It does not read the values that Prefetch has found too large.
func (v *View) Exists(key []byte) bool {
	e := v.use(key)
	if !e.known() {
		v.fetchVersions()
	}
	if !e.known() || v.err != nil {
		return v.Describe(key).Exists
	}
	e.read = e.read || !e.newValue
	return e.Exists
}

// Put stores a value. It reads the key only for KeepTTL.
func (v *View) Put(key, value []byte, contentType string, ttl TTL) {
	v.CheckValue(len(value))
	e := v.use(key)
	e.assigned = true
	if ttl == KeepTTL {
		ttl = v.Describe(key).TTL
	} else {
		v.checkTTL(ttl)
		e.newTTL = true
	}
	v.replace(e, Item{Exists: true, Value: value, ContentType: contentType, TTL: ttl}, nil)
}

// PutCounter stores a modified string, such as a counter. It keeps its content type and TTL. Watchers need not see the value before it.
func (v *View) PutCounter(key, value []byte) {
	v.CheckValue(len(value))
	it := v.Describe(key)
	it.Exists, it.Value = true, value
	v.replace(v.use(key), it, nil)
}

// Delete removes a key without reading it.
func (v *View) Delete(key []byte) {
	e := v.use(key)
	e.newTTL, e.assigned = true, true
	v.replace(e, Item{}, nil)
}

// SetTTL replaces the TTL of a key that Get or Describe has found.
func (v *View) SetTTL(key []byte, ttl TTL) {
	v.checkTTL(ttl)
	e := v.use(key)
	e.TTL, e.newTTL = ttl, true
}

// CheckValue ends the attempt if a value of n bytes is too large.
func (v *View) CheckValue(n int) { v.Fail(v.db.store.CheckValue(n)) }

func (v *View) checkTTL(ttl TTL) {
	if ttl > MaxTTL {
		v.Fail(Refusal("a key must expire within %d hours, or never", api.MaxTTL/time.Hour))
	}
}

func (v *View) replace(e *entry, item Item, d Draft) {
	e.Item = item
	e.draft = d
	e.newValue = true
	v.count(e)
	if v.written > MaxBytes {
		v.Fail(errLargeWrites)
	}
}

// count updates the sums after a change of e, and takes the memory.
func (v *View) count(e *entry) {
	v.sum(e)
	v.take()
}

func (v *View) sum(e *entry) {
	written, held := 0, 0
	if e.newValue {
		written, held = len(e.Value), cap(e.Value)
	}
	if e.draft != nil {
		held += e.draft.Memory()
		if e.newValue {
			written = e.draft.Size()
		}
	}
	v.written += written - e.written
	v.held += int64(held - e.held)
	e.written, e.held = written, held
}

// valueMemory is the size of a resp.Value.
const valueMemory = 64

// Reserve takes the memory for a reply of n values, before a command allocates them. It reports whether the command may go on.
func (v *View) Reserve(n int) bool {
	v.scratch += int64(n) * valueMemory
	v.take()
	return v.err == nil
}

// Drop says that the reply of the last command is no longer needed.
func (v *View) Drop() { v.scratch = 0 }

// Keep says that a reply is for the client. It takes the memory for its encoding.
func (v *View) Keep(reply resp.Value) {
	if v.replied += stringBytes(reply); v.replied > MaxBytes {
		v.Fail(errLargeReply)
	}
	v.kept, v.scratch = v.kept+v.scratch+int64(reply.MaxLen()), 0
	v.take()
}

func stringBytes(v resp.Value) int {
	n := len(v.Bytes)
	for _, e := range v.Elems {
		n += stringBytes(e)
	}
	return n
}

func (v *View) take() {
	if more := v.kept + v.scratch + v.held - v.taken; more > 0 && v.err == nil {
		v.taken += more
		v.Fail(budget.Of(v.ctx).Take(more))
	}
}

func (v *View) entry(key []byte) *entry {
	e := v.entries[string(key)]
	if e == nil {
		e = &entry{key: key}
		v.entries[string(key)] = e
		if v.base != nil {
			e.inherit(v.base.entry(key))
		}
	}
	return e
}

func (v *View) use(key []byte) *entry {
	e := v.entry(key)
	if !e.used {
		e.used, v.used, v.written = true, append(v.used, e), v.written+len(key)
		v.held += int64(len(key))
		if len(v.used) > MaxKeys && !v.many {
			v.Fail(ErrTooManyKeys)
		}
	}
	return e
}

// request returns the transaction that confirms the reads, and with writes also makes the changes.
func (v *View) request(writes bool) *txn.Request {
	r := new(txn.Request)
	for _, e := range v.used {
		switch {
		case e.read && e.version == 0:
			r.If = append(r.If, command.TxnCondition{Test: command.TestAbsent, Key: e.key})
		case e.read:
			r.If = append(r.If, command.TxnCondition{Test: command.TestVersion, Key: e.key, Want: e.version})
		}
		if writes && e.changed() {
			r.Then = append(r.Then, e.operation())
		}
	}
	return r
}

func (v *View) writes() bool { return v.err == nil && slices.ContainsFunc(v.used, (*entry).changed) }

// keys returns the used keys whose entries pass a test.
func (v *View) keys(test func(*entry) bool) (keys [][]byte) {
	for _, e := range v.used {
		if test(e) {
			keys = append(keys, e.key)
		}
	}
	return keys
}

func (e *entry) wasRead() bool { return e.read }
func (e *entry) updated() bool { return e.read && e.changed() }
func (e *entry) changed() bool { return e.newValue || e.newTTL }

func (e *entry) operation() command.TxnOp {
	switch {
	case !e.Exists:
		return DeleteOp(e.key)
	case !e.newValue:
		return TouchOp(e.key, e.TTL)
	}
	op := PutOp(e.key, e.value(), KeepTTL)
	if e.newTTL {
		op = PutOp(e.key, e.value(), e.TTL)
	}
	if e.ContentType != "" {
		op.ContentType = []byte(e.ContentType)
	}
	return op
}
