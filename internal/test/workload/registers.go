package workload

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/check/register"
	"github.com/ringkv/ringkv/internal/test/serial"
)

// valueOf returns the value with a number and a length of at least 8. Every byte of it depends on both.
func valueOf(id uint64, length int) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, length+8), id)
	for rng := rand.NewPCG(id, uint64(length)); len(b) < length; {
		b = binary.BigEndian.AppendUint64(b, rng.Uint64())
	}
	return b[:length]
}

// idOf returns the number of a value, and whether the value is intact.
func idOf(value []byte) (uint64, bool) {
	if len(value) < 8 {
		return 0, false
	}
	id := binary.BigEndian.Uint64(value)
	return id, bytes.Equal(value, valueOf(id, len(value)))
}

const registerPrefix = "reg/"

// A register is replaced by a new one after so many operations, or so many with an unknown outcome. That bounds the checker's search.
const (
	maxOperations = 150
	maxUnknown    = 4
)

// maxRegisterSteps ends a search after about a minute. The run then fails with the history, which says more than a timeout of the test.
const maxRegisterSteps = 50_000_000

// registerOp is a request for one key. Values are named by their numbers; 0 is an absent key.
type registerOp struct {
	kind         string // "get", "stale get", "put", "put if" or "delete"
	key          string
	value        uint64      // what was read or written
	version, old api.Version // of value; what "put if" expects, 0 for an absent key
	outcome      serial.Outcome
	refused      bool // the condition was false
	began, end   time.Duration
	line         string
}

func (op *registerOp) isPut() bool { return op.kind == "put" || op.kind == "put if" }

// registers checks that single keys are linearizable.
type registers struct {
	*run

	lock    sync.Mutex // guards what follows
	live    []string
	ops     map[string][]*registerOp // those that have ended
	unknown map[string]int
	lastID  uint64
}

func newRegisters(s *run) *registers {
	return &registers{run: s, live: make([]string, s.Keys), ops: map[string][]*registerOp{}, unknown: map[string]int{}}
}

func (r *registers) setUp(context.Context, *worker) error { return nil }

// next returns a key, and a number for a new value.
func (r *registers) next(c *worker) (key string, id uint64) {
	r.lock.Lock()
	defer r.lock.Unlock()
	r.lastID++
	slot := &r.live[c.rng.IntN(len(r.live))]
	if *slot == "" || len(r.ops[*slot]) >= maxOperations || r.unknown[*slot] >= maxUnknown {
		*slot = fmt.Sprint(registerPrefix, r.lastID)
	}
	return *slot, r.lastID
}

// step mostly sends one request. Sometimes it sends several together, which the client merges, or reads several keys in a batch.
func (r *registers) step(ctx context.Context, c *worker) {
	switch n := c.rng.IntN(10); {
	case n == 0:
		var calls sync.WaitGroup
		for range 8 {
			caller := c.fork()
			calls.Go(func() { r.call(ctx, caller) })
		}
		calls.Wait()
	case n == 1 && c.direct:
		r.getMany(ctx, c)
	default:
		r.call(ctx, c)
	}
}

func (r *registers) getMany(ctx context.Context, c *worker) {
	keys := make([]string, 3)
	for i := range keys {
		keys[i], _ = r.next(c)
	}
	began := r.Now()
	results, _ := c.GetMany(ctx, keys)
	r.Add(CountMany, len(keys))
	for i, res := range results {
		_ = r.recordGet(c, &registerOp{kind: "get", key: keys[i], began: began}, res.Item, res.Err)
	}
}

func (r *registers) call(ctx context.Context, c *worker) {
	key, id := r.next(c)
	switch c.rng.IntN(10) {
	case 0, 1, 2:
		_, _ = r.get(ctx, c, key, "get")
	case 3:
		_, _ = r.get(ctx, c, key, "stale get", client.Stale())
	case 4, 5, 6:
		r.put(ctx, c, &registerOp{kind: "put", key: key, value: id})
	case 7, 8:
		seen, err := r.get(ctx, c, key, "get")
		if err != nil {
			return
		}
		condition := client.IfAbsent()
		if seen.value != 0 {
			condition = client.IfMatch(seen.version)
		}
		r.put(ctx, c, &registerOp{kind: "put if", key: key, value: id, old: seen.version}, condition)
	default:
		op := &registerOp{kind: "delete", key: key, began: r.Now()}
		r.record(c, op, c.Delete(ctx, key))
	}
}

func (r *registers) get(ctx context.Context, c *worker, key, kind string, opts ...client.GetOption) (*registerOp, error) {
	op := &registerOp{kind: kind, key: key, began: r.Now()}
	item, err := c.Get(ctx, key, opts...)
	return op, r.recordGet(c, op, item, err)
}

// recordGet returns err, unless that says that the key is absent.
func (r *registers) recordGet(c *worker, op *registerOp, item client.Item, err error) error {
	if errors.Is(err, client.ErrNotFound) {
		err = nil
	} else if err == nil {
		op.value, op.version = r.read(op.key, item.Value), item.Version
	}
	r.record(c, op, err)
	return err
}

func (r *registers) read(key string, value []byte) uint64 {
	id, intact := idOf(value)
	if !intact {
		r.Fail("%s has a value of %d bytes that nobody wrote: %x…", key, len(value), value[:min(len(value), 32)])
	}
	return id
}

func (r *registers) put(ctx context.Context, c *worker, op *registerOp, opts ...client.PutOption) {
	length := 16 + c.rng.IntN(min(r.LargestValue, 1<<10)-15)
	if c.rng.IntN(8) == 0 {
		length = r.LargestValue
	}
	if c.rng.IntN(4) == 0 {
		opts = append(opts, client.IdempotencyKey(r.idempotencyKey(fmt.Sprint("put-", op.value))))
	}
	op.began = r.Now()
	result, err := c.Put(ctx, op.key, valueOf(op.value, length), opts...)
	op.version, op.refused = result.Version, errors.Is(err, client.ErrConditionFailed)
	r.record(c, op, err)
	if c.rng.IntN(2) == 0 { // at once, before followers have caught up, and before the next write hides what this one did
		_, _ = r.get(ctx, c, op.key, "get")
	}
}

func (r *registers) record(c *worker, op *registerOp, err error) {
	op.end, op.outcome = r.Now(), outcomeOf(err)
	kind := op.kind
	if c.Client == nil {
		kind += " by Redis" // it does not count as progress of the SDK's clients
	}
	op.line = r.request(c, kind, op.began, err, "%s value %d (if version %d) version %d", op.key, op.value, op.old, op.version)
	r.keep(op)
}

func (r *registers) keep(op *registerOp) {
	r.lock.Lock()
	defer r.lock.Unlock()
	r.ops[op.key] = append(r.ops[op.key], op)
	if op.outcome == serial.Unknown {
		r.unknown[op.key]++
	}
}

func (r *registers) history() map[string][]*registerOp {
	r.lock.Lock()
	defer r.lock.Unlock()
	return maps.Clone(r.ops)
}

func (r *registers) readAll(ctx context.Context, c *worker) error {
	for key := range r.history() {
		if _, err := r.get(ctx, c, key, "get"); err != nil {
			return err
		}
	}
	return nil
}

func (r *registers) sawSnapshot(values map[string][]byte, began, end time.Duration) {
	for key := range r.history() {
		op := &registerOp{kind: "get", key: key, outcome: serial.Committed, began: began, end: end}
		if value, ok := values[key]; ok {
			op.value = r.read(key, value)
		}
		op.line = r.Line("backup from %.4f to %.4f has %s value %d", began.Seconds(), end.Seconds(), key, op.value)
		r.keep(op)
	}
}

func (r *registers) check() {
	history := r.history()
	for _, key := range slices.Sorted(maps.Keys(history)) {
		if err := checkRegister(history[key]); err != nil {
			var lines strings.Builder
			for _, op := range history[key] {
				lines.WriteString(op.line)
			}
			r.Fail("%s: %v. Its history:\n%s", key, err, &lines)
		}
	}
}

// checkRegister judges the operations of one key.
func checkRegister(ops []*registerOp) error {
	versions := map[uint64]api.Version{}
	var history []register.Op
	for _, op := range ops {
		if op.outcome == serial.Committed && op.value != 0 && !written(ops, op.value, op.end) {
			return fmt.Errorf("value %d was read, but its write had not begun or was reported as failed", op.value)
		}
		if op.version != 0 {
			if v, ok := versions[op.value]; ok && v != op.version {
				return fmt.Errorf("value %d has the versions %d and %d, so it was written twice", op.value, v, op.version)
			}
			versions[op.value] = op.version
		}
		unknownWrite := op.outcome == serial.Unknown && op.kind != "get"
		if op.kind != "stale get" && (unknownWrite || op.refused || op.outcome == serial.Committed) {
			history = append(history, op.modelOp())
		}
	}
	return register.Check(register.Response{}, history, maxRegisterSteps)
}

// written reports whether a write of value may have taken effect by some time.
func written(ops []*registerOp, value uint64, by time.Duration) bool {
	return slices.ContainsFunc(ops, func(op *registerOp) bool {
		return op.isPut() && op.value == value && op.outcome != serial.Aborted && op.began <= by
	})
}

// modelOp translates op for the model.
func (op *registerOp) modelOp() register.Op {
	in, out := register.Request{Kind: register.Put, Value: fmt.Sprint(op.value)}, register.Response{Status: register.Done, Version: uint64(op.version)}
	switch {
	case op.kind == "get" && op.value == 0:
		in, out.Status = register.Request{Kind: register.Get}, register.Absent
	case op.kind == "get":
		in, out.Status, out.Value = register.Request{Kind: register.Get}, register.Found, in.Value
	case op.kind == "delete":
		in = register.Request{Kind: register.Delete}
	case op.kind == "put if" && op.old == 0:
		in.Cond = register.IfAbsent
	case op.kind == "put if":
		in.Cond, in.Version = register.IfVersion, uint64(op.old)
	}
	if op.outcome == serial.Unknown {
		out = register.Response{Status: register.Unknown}
	} else if op.refused {
		out = register.Response{Status: register.Refused}
	}
	return register.Op{Call: int64(op.began), Return: int64(op.end), Request: in, Response: out}
}
