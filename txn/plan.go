package txn

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// Request is a client's transaction. Conditions and operations are in the client's order; NewPlan sets their Index fields.
type Request struct {
	If             []command.TxnCondition
	Then           []command.TxnOp
	Else           []command.TxnOp
	HasElse        bool                    // there is an else branch, possibly empty
	Protocol       command.Protocol        // Auto, TwoPhase or ThreePhase; zero means Auto
	Timeout        time.Duration           // until the votes of the last attempt; zero means 5 s
	IdempotencyKey *command.IdempotencyKey // the idempotency key, or nil
	Managed        bool                    // all operations are command.TxnOp.Managed
	Reserved       bool                    // leaders delay other writers of its keys for it, so it must not wait for them at the coordinator
}

// ReadOnly reports whether r has only conditions on keys and gets, and no idempotency key. Such a transaction needs no log
// entry. One with a range or a field always uses the log (T6).
func (r *Request) ReadOnly() bool {
	needsLog := func(c command.TxnCondition) bool { return !c.Test.Traits().Unlogged || len(c.Field) > 0 }
	return r.IdempotencyKey == nil && onlyGets(r.Then) && onlyGets(r.Else) && !r.HasRanges() && !slices.ContainsFunc(r.If, needsLog)
}

// Writes reports whether a branch of r has an operation that writes.
func (r *Request) Writes() bool {
	writes := func(op command.TxnOp) bool { return op.Kind.Exclusive() }
	return slices.ContainsFunc(r.Then, writes) || slices.ContainsFunc(r.Else, writes)
}

func onlyGets(ops []command.TxnOp) bool {
	return !slices.ContainsFunc(ops, func(op command.TxnOp) bool { return op.Kind != command.OpGet })
}

// Level returns the lowest feature level whose builds can execute r.
func (r *Request) Level() feature.Level {
	p := r.items()
	p.Protects = r.Managed
	return p.Level()
}

// Plan is a request split by group. It is never modified.
type Plan struct {
	Request  *Request
	Protocol command.Protocol // OnePhase if there is one group
	Parts    []Part           // by ascending group; the first is the primary
}

// Part is one group's part of a transaction.
type Part struct {
	Partition ring.PartitionID
	Prepare   command.Prepare // without StartTS, Ordered and RejectReason
	Bytes     int             // estimated size of the encoding
	Payload   int             // keys, values and other arguments, exactly as the group counts them for command.MaxTxnBytes
}

// partOverhead is the maximum size of an encoded condition or operation without its key and value.
const partOverhead = 48

// NewPlan splits r by group. The participants are all groups with a condition, an operation of either branch, or the
// idempotency key. Without any it returns ErrEmpty. For an invalid range it returns a *command.RangeError, and for too many
// ErrTooLarge. It refuses a condition of an unknown kind.
func NewPlan(rg *ring.Ring, r *Request) (*Plan, error) {
	if err := r.checkRanges(); err != nil {
		return nil, err
	}
	var space [16]ring.PartitionID // enough for most requests, so that they need no allocation
	where := groupsOf(space[:0], rg, r)
	if len(where) == 0 {
		return nil, ErrEmpty
	}
	plan := emptyPlan(rg, r, where)
	for i := range r.If {
		if !r.If[i].Test.Traits().Known() {
			return nil, fmt.Errorf("condition %d is of the unknown kind %d", i, r.If[i].Test)
		}
		part := plan.item(where[i], r.If[i].Key, r.If[i].Value)
		part.addArguments(r.If[i].Range, len(r.If[i].Field)+8*len(r.If[i].OneOf))
		c := r.If[i]
		c.Index = uint32(i)
		part.Prepare.If = append(part.Prepare.If, c)
	}
	where = where[len(r.If):]
	for i := range r.Then {
		part := plan.item(where[i], r.Then[i].Key, r.Then[i].Value)
		part.addArguments(r.Then[i].Range, len(r.Then[i].ContentType)+r.Then[i].Edit.Bytes())
		part.Prepare.Then = append(part.Prepare.Then, r.numbered(r.Then, i))
	}
	where = where[len(r.Then):]
	for i := range r.Else {
		part := plan.item(where[i], r.Else[i].Key, r.Else[i].Value)
		part.addArguments(r.Else[i].Range, len(r.Else[i].ContentType)+r.Else[i].Edit.Bytes())
		part.Prepare.Else = append(part.Prepare.Else, r.numbered(r.Else, i))
	}
	if r.IdempotencyKey != nil {
		plan.part(where[len(r.Else)], len(r.IdempotencyKey.Hash)+len(r.IdempotencyKey.BodyHash)).Prepare.IdempotencyKey = r.IdempotencyKey
	}
	return plan, nil
}

// groupsOf appends the group of each item in the order If, Then, Else, idempotency key.
func groupsOf(dst []ring.PartitionID, rg *ring.Ring, r *Request) []ring.PartitionID {
	for i := range r.If {
		dst = append(dst, rg.Partition(r.If[i].Key))
	}
	for i := range r.Then {
		dst = append(dst, rg.Partition(r.Then[i].Key))
	}
	for i := range r.Else {
		dst = append(dst, rg.Partition(r.Else[i].Key))
	}
	if r.IdempotencyKey != nil {
		dst = append(dst, rg.Partition(r.IdempotencyKey.Hash[:]))
	}
	return dst
}

// emptyPlan returns a plan with an empty part for each group in where.
func emptyPlan(rg *ring.Ring, r *Request, where []ring.PartitionID) *Plan {
	groups := slices.Clone(where)
	slices.Sort(groups)
	groups = slices.Compact(groups)
	plan := &Plan{Request: r, Protocol: protocolFor(r.Protocol, len(groups)), Parts: make([]Part, len(groups))}
	for i, id := range groups {
		plan.Parts[i] = Part{Partition: id, Prepare: command.Prepare{
			Protocol: plan.Protocol, Participants: groups, Partitions: uint32(rg.Partitions()), HasElse: r.HasElse,
		}}
	}
	if len(groups) == 1 { // bulk work has hundreds of items, and growth would copy each several times
		p := &plan.Parts[0].Prepare
		p.If, p.Then = slices.Grow(p.If, len(r.If)), slices.Grow(p.Then, len(r.Then))
	}
	return plan
}

func (r *Request) numbered(ops []command.TxnOp, i int) command.TxnOp {
	op := ops[i]
	op.Index, op.Managed = uint32(i), op.Managed || r.Managed
	return op
}

// item returns the part of a group, after adding the size of a condition or operation.
func (p *Plan) item(group ring.PartitionID, key, value []byte) *Part {
	part := p.part(group, len(key)+len(value))
	part.Payload += len(key) + len(value)
	return part
}

// part returns the part of a group, after adding size.
func (p *Plan) part(group ring.PartitionID, size int) *Part {
	i, _ := slices.BinarySearch(p.Participants(), group)
	part := &p.Parts[i]
	part.Bytes += size + partOverhead
	return part
}

func protocolFor(wanted command.Protocol, groups int) command.Protocol {
	switch {
	case groups == 1:
		return command.OnePhase
	case wanted == command.TwoPhase, wanted == command.ThreePhase:
		return wanted
	}
	return command.Auto
}

// Primary returns the primary: the participant with the lowest partition number.
func (p *Plan) Primary() ring.PartitionID { return p.Parts[0].Partition }

// Participants returns all groups, ascending. The caller must not modify the slice.
func (p *Plan) Participants() []ring.PartitionID { return p.Parts[0].Prepare.Participants }

// Bytes returns the estimated size of all parts.
func (p *Plan) Bytes() int {
	n := 0
	for i := range p.Parts {
		n += p.Parts[i].Bytes
	}
	return n
}

// Fits returns ErrTooLarge if the keys and values for one group exceed limit bytes.
func (p *Plan) Fits(limit int) error {
	for i := range p.Parts {
		if part := &p.Parts[i]; part.Payload > limit {
			return fmt.Errorf("partition %d gets %d bytes, the limit is %d: %w", part.Partition, part.Payload, limit, ErrTooLarge)
		}
	}
	return nil
}
