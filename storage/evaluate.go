package storage

import (
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/lease"
)

// source is what an evaluation reads from: a partition, or a ReadSet.
type source interface {
	// item returns the item of a key, the zero Item if the key is absent.
	item(key []byte) (layout.Item, error)
	// head is item without the value and the content type, which may be missing.
	head(key []byte) (layout.Item, error)
	// value returns the value of a key's item. The caller may keep it.
	value(key []byte, r *layout.Item) ([]byte, error)
	// fencingToken returns the fencing token of a lease, 0 if the lease is free.
	fencingToken(name []byte) (command.Version, error)
	// scan visits the keys of a span in ascending order, until visit returns false. Its arguments are valid until it returns.
	// Without values they may be heads.
	scan(span command.Span, values bool, visit func(key []byte, rec *layout.Item) (bool, error)) error
}

// partitionSource reads from a partition while it applies an entry.
type partitionSource struct {
	r engine.Reader
	p *Partition
}

func (s *partitionSource) item(key []byte) (layout.Item, error) { return s.p.getLive(s.r, key) }

func (s *partitionSource) head(key []byte) (layout.Item, error) { return s.p.getLiveHead(s.r, key) }

func (s *partitionSource) value(key []byte, r *layout.Item) ([]byte, error) {
	return r.Value(s.r, s.p.id, key)
}

func (s *partitionSource) fencingToken(name []byte) (command.Version, error) {
	return lease.FencingToken(s.r, s.p.id, name)
}

// reading returns the source for the current entry.
func (p *Partition) reading(r engine.Reader) source {
	p.source = partitionSource{r, p}
	return &p.source
}

// evaluation evaluates the conditions and branches of a Prepare without changing the partition. The same Prepare over the same
// items gives the same result. That is why a YES record stores the Prepare and not the results. It narrows the ranges of the
// Prepare to what it has read, which keeps the result.
type evaluation struct {
	read          source
	prepare       *command.Prepare
	version       command.Version // of the keys that it writes
	protectedFrom command.Version // as in layout.Meta; only a vote needs it
	vote          command.Vote
	then          pendingWrites // effects of each branch
	otherwise     pendingWrites
	conditions    []command.ConditionResult // memory of vote.If
	sums          []byte                    // results of additions, concatenated
	size          uint64                    // length of the keys and values in the vote, plus touched
	touched       uint64                    // length of the values that touches and the JSON editor have read; they are not in the vote
	listed        uint64                    // the part of size that lists have found
	lastRead      *rangeRead                // nil before the first range
	deferralCost  int                       // upper bound of what ending the deferral of its keys adds to a batch
	tooLarge      bool                      // the vote exceeds the limit and is incomplete
	arrayMember   uint32                    // FailedOp.Member of the last operation that has failed with OpReplacesArray
}

// evalConditions evaluates all conditions, also after a false one (R6).
func (e *evaluation) evalConditions() error {
	e.vote.HasElse, e.vote.HasIdempotencyKey = e.prepare.HasElse, e.prepare.IdempotencyKey != nil
	if len(e.prepare.If) == 0 {
		return nil
	}
	e.conditions = codec.Resize(e.conditions, len(e.prepare.If))
	e.vote.If = e.conditions
	for i := range e.prepare.If {
		var err error
		if e.vote.If[i], err = e.evalCondition(&e.prepare.If[i]); err != nil {
			return err
		}
	}
	return nil
}

// allHold reports whether all conditions are true.
func (e *evaluation) allHold() bool {
	return !slices.ContainsFunc(e.vote.If, func(c command.ConditionResult) bool { return !c.Holds })
}

// evalBoth evaluates both branches of a prepare, as only all participants together decide which one is executed.
func (e *evaluation) evalBoth() error {
	if err := e.evalConditions(); err != nil {
		return err
	}
	if err := e.evalBranch(&e.then, e.prepare.Then, &e.vote.Then); err != nil || !e.prepare.HasElse {
		return err
	}
	return e.evalBranch(&e.otherwise, e.prepare.Else, &e.vote.Else)
}

// evalSingle evaluates the part of the only participant, or of the last agent, and decides the transaction.
func (e *evaluation) evalSingle() (command.Decision, error) {
	if err := e.evalConditions(); err != nil {
		return command.Undecided, err
	}
	switch {
	case e.allHold() && e.prepare.Others.Hold():
		return e.executable(command.DecideThen, e.evalBranch(&e.then, e.prepare.Then, &e.vote.Then))
	case e.prepare.HasElse:
		return e.executable(command.DecideElse, e.evalBranch(&e.otherwise, e.prepare.Else, &e.vote.Else))
	}
	return command.DecideNothing, nil
}

// executable returns d, or DecideNothing if this participant or another one cannot execute the branch.
func (e *evaluation) executable(d command.Decision, err error) (command.Decision, error) {
	if e.failed(d) || !e.prepare.Others.Allow(d) {
		e.vote.Then.Results, e.vote.Else.Results = nil, nil
		return command.DecideNothing, err
	}
	return d, err
}

// possible reports whether the participants can have made decision d, as far as this one knows.
func (e *evaluation) possible(d command.Decision) bool {
	switch d {
	case command.DecideThen:
		return e.allHold() && !e.failed(d)
	case command.DecideElse:
		return e.prepare.HasElse && !e.failed(d)
	}
	return d == command.DecideNothing
}

func (e *evaluation) failed(d command.Decision) bool {
	return d == command.DecideThen && e.vote.Then.Failed != nil || d == command.DecideElse && e.vote.Else.Failed != nil
}

// voteFor returns the part of the vote that is stored after decision d: the results of the branch, or, for DecideNothing, why
// the branches failed.
func (e *evaluation) voteFor(d command.Decision) command.Vote {
	v := e.vote
	switch d {
	case command.DecideThen:
		v.Else = command.BranchVote{}
	case command.DecideElse:
		v.Then = command.BranchVote{}
	default:
		v.Then.Results, v.Else.Results = nil, nil
	}
	return v
}

// writes returns the writes of decision d.
func (e *evaluation) writes(d command.Decision) []pendingWrite {
	switch d {
	case command.DecideThen:
		return e.then.writes
	case command.DecideElse:
		return e.otherwise.writes
	}
	return nil
}

// changesKeys reports whether decision d writes a key, even if with the same value.
func (e *evaluation) changesKeys(d command.Decision) bool {
	return slices.ContainsFunc(e.writes(d), func(w pendingWrite) bool { return w.written })
}

// memory is approximately what e occupies in memory, for a Prepare of the given length.
func (e *evaluation) memory(prepareBytes uint64) int { return int(prepareBytes + e.size) }

// detach drops the references to the batch that e read from.
func (e *evaluation) detach() {
	e.read = nil
	for _, ws := range [...]*pendingWrites{&e.then, &e.otherwise} {
		ws.index = nil
		for i := range ws.writes {
			w := &ws.writes[i]
			w.contentType, w.old.ContentType, w.old.Inline = slices.Clone(w.contentType), nil, nil
		}
	}
}

// evalBranch executes ops on pending writes, so that each sees those before it, until one cannot be executed.
func (e *evaluation) evalBranch(ws *pendingWrites, ops []command.TxnOp, vote *command.BranchVote) error {
	if len(ops) == 0 {
		return nil
	}
	ws.writes = slices.Grow(ws.writes, len(ops))
	ws.results = codec.Resize(ws.results, len(ops))
	vote.Results = ws.results
	for i := range ops {
		res := &vote.Results[i]
		failure, version, err := e.evalOp(ws, &ops[i], res)
		if err != nil {
			return err
		}
		if failure != 0 {
			vote.Failed = &command.FailedOp{Index: ops[i].Index, Key: ops[i].Key, Failure: failure, Version: version}
			if failure == command.OpReplacesArray {
				vote.Failed.Member = e.arrayMember
			}
			vote.Results = nil
			e.skip(ops[i+1:])
			return nil
		}
		if e.size += uint64(len(res.Key) + len(res.Value) + resultOverhead); e.size > engine.MaxApplyBytes {
			e.tooLarge = true
		}
		if e.tooLarge {
			return nil
		}
	}
	return nil
}

// evalOp executes an operation on a key or a range. version is that of the key before the branch.
func (e *evaluation) evalOp(ws *pendingWrites, op *command.TxnOp, res *command.OpResult) (f command.OpFailure, version command.Version,
	err error) {
	if op.Kind == command.OpAppend {
		return e.appendEntry(ws, op, res)
	}
	if op.Range != nil {
		f, err = e.executeRange(ws, op, res)
		return f, 0, err
	}
	w, err := ws.at(e.read, op)
	if err != nil {
		return 0, 0, err
	}
	e.deferralCost += deferralCost(w.key, &w.old)
	if f = e.refusedOp(op, w.protection()); f != 0 {
		return f, w.old.Version, nil
	}
	f, err = e.execute(w, op, res)
	if op.Managed && op.Kind.Traits().Stores != command.NoValue && w.protection() != 0 {
		w.keepForEver()
	}
	return f, w.old.Version, err
}

// skip accounts for the operations after one that has failed. Their keys are locked, but not read. Their ranges are neither.
func (e *evaluation) skip(ops []command.TxnOp) {
	for i := range ops {
		switch op := &ops[i]; {
		case op.Kind == command.OpAppend:
			e.lockWithoutEntry(op)
		case op.Range != nil:
			readNothing(op.Key, op.Range)
		default:
			e.deferralCost += layout.WriteCost(len(op.Key))
		}
	}
}

// resultOverhead is an upper bound of the encoding of an OpResult without key and value.
const resultOverhead = 32

// execute executes an operation on a key.
func (e *evaluation) execute(w *pendingWrite, op *command.TxnOp, res *command.OpResult) (command.OpFailure, error) {
	*res = command.OpResult{Index: op.Index, Kind: op.Kind, Key: op.Key}
	switch op.Kind {
	case command.OpGet:
		return 0, e.get(w, res)
	case command.OpInspect:
		return 0, e.inspect(w, res)
	case command.OpPut:
		w.put(op)
	case command.OpDelete:
		w.delete()
		return 0, nil
	case command.OpAdd:
		if failure := e.add(w, op, res); failure != 0 {
			return failure, nil
		}
	case command.OpPatch, command.OpGuardedPatch, command.OpAddField:
		if failure, err := e.edit(w, op, res); failure != 0 || err != nil {
			return failure, err
		}
	case command.OpTouch:
		if !w.exists {
			return command.OpAbsent, nil
		}
		if err := e.touch(w, op); err != nil {
			return 0, err
		}
	case command.OpStat:
		res.Exists, res.Version = w.exists, w.old.Version
		if w.written && w.exists {
			res.Version = e.version
		}
		return 0, nil
	}
	res.Exists, res.Version = true, e.version
	return 0, nil
}

func (e *evaluation) get(w *pendingWrite, res *command.OpResult) error {
	if !w.exists {
		return nil
	}
	if e.size+w.length() > engine.MaxApplyBytes {
		e.tooLarge = true
		return nil
	}
	res.Exists, res.Version = true, e.version
	if w.written {
		res.Value = append(make([]byte, 0, len(w.value)), w.value...) // a copy, because Result.Clone does not copy the values of gets
		return nil
	}
	var err error
	if w.got == nil {
		w.got, err = e.read.value(w.key, &w.old)
	}
	res.Value, res.Version = w.got, w.old.Version
	return err
}

// inspect is get with the content type, and with the expiry time that the key had before the transaction.
func (e *evaluation) inspect(w *pendingWrite, res *command.OpResult) error {
	err := e.get(w, res)
	if res.Exists {
		res.Value = command.AppendInspected(nil, &command.ReadItem{Value: res.Value, ContentType: w.contentType, ExpiresAt: w.old.ExpiresAt})
	}
	return err
}

// touch replaces the TTL of an existing key. The new version needs the value as well: watches report it.
func (e *evaluation) touch(w *pendingWrite, op *command.TxnOp) error {
	if !w.written {
		if e.size += w.length(); e.size > engine.MaxApplyBytes {
			e.tooLarge = true
			return nil
		}
		e.touched += w.length()
		value, err := e.read.value(w.key, &w.old)
		if err != nil {
			return err
		}
		w.set(value)
	}
	w.keepTTL, w.ttl, w.punctual = false, op.TTL, op.Punctual
	return nil
}

func (e *evaluation) add(w *pendingWrite, op *command.TxnOp, res *command.OpResult) command.OpFailure {
	n, failure := w.number()
	if failure != 0 {
		return failure
	}
	res.Value, failure = e.sum(n, op)
	if failure != 0 {
		return failure
	}
	if !w.exists && op.TTL != 0 {
		w.keepTTL, w.ttl = false, op.TTL
	}
	w.set(res.Value)
	return 0
}

// sum returns the result of an addition to n, in decimal.
func (e *evaluation) sum(n int64, op *command.TxnOp) ([]byte, command.OpFailure) {
	sum := n + op.By
	switch {
	case (sum > n) != (op.By > 0) && op.By != 0:
		return nil, command.OpOverflow
	case !within(sum, op.Min, op.Max):
		return nil, command.OpOutOfBounds
	}
	at := len(e.sums)
	e.sums = strconv.AppendInt(e.sums, sum, 10)
	return e.sums[at:len(e.sums):len(e.sums)], 0
}
