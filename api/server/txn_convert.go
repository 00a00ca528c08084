package server

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// operation is a kind of operation that the HTTP API offers. command.OpTraits has its other properties.
type operation struct {
	name  api.TxnOpKind
	kind  command.OpKind
	reads bool // its result tells what is stored, so it needs the permission to read
}

var operations = [...]operation{
	{name: api.OpGet, kind: command.OpGet, reads: true},
	{name: api.OpPut, kind: command.OpPut},
	{name: api.OpDelete, kind: command.OpDelete},
	{name: api.OpAdd, kind: command.OpAdd, reads: true},
	{name: api.OpTouch, kind: command.OpTouch},
	{name: api.OpList, kind: command.OpList, reads: true},
	{name: api.OpDelete, kind: command.OpDeleteRange, reads: true},
	{name: api.OpAppend, kind: command.OpAppend, reads: true},
	{name: api.OpPatch, kind: command.OpPatch, reads: true},
	{name: api.OpAdd, kind: command.OpAddField, reads: true},
}

// The other constants that differ between JSON and commands.
var (
	tests = map[api.TxnTest]command.Test{
		api.TestVersion: command.TestVersion, api.TestExists: command.TestExists, api.TestAbsent: command.TestAbsent,
		api.TestValue: command.TestValue, api.TestToken: command.TestFencingToken, api.TestCount: command.TestCount,
		api.TestBounds: command.TestBounds, api.TestContentType: command.TestContentType,
	}
	fieldTests = map[api.TxnTest]command.Test{
		api.TestExists: command.TestFieldExists, api.TestAbsent: command.TestFieldAbsent, api.TestJSON: command.TestFieldEquals,
		api.TestBounds: command.TestBounds,
	}
	failureCodes = map[command.OpFailure]api.TxnFailureCode{
		command.OpOutOfBounds: api.FailedBound, command.OpOverflow: api.FailedOverflow, command.OpNotNumber: api.FailedNotANumber,
		command.OpAbsent: api.FailedAbsent, command.OpTooMany: api.FailedTooMany, command.OpExists: api.FailedExists,
		command.OpNotJSON: api.FailedNotJSON, command.OpTooLarge: api.FailedTooLarge, command.OpReplacesArray: api.FailedReplacesArray,
	}
	coreProtocols = map[api.TxnProtocol]command.Protocol{api.Protocol2PC: command.TwoPhase, api.Protocol3PC: command.ThreePhase}
	wireProtocols = map[command.Protocol]api.TxnProtocol{
		command.OnePhase: api.Protocol1PC, command.TwoPhase: api.Protocol2PC, command.ThreePhase: api.Protocol3PC,
	}
	sections = map[txn.Section]api.TxnSection{txn.InThen: api.SectionThen, txn.InElse: api.SectionElse}
	statuses = map[txn.Status]api.TxnState{txn.StatusCommitted: api.TxnCommitted, txn.StatusAborted: api.TxnAborted}
)

func wireProtocol(p command.Protocol) api.TxnProtocol {
	return cmp.Or(wireProtocols[p], api.ProtocolAuto)
}

// operationOf returns the row of a kind, or the zero row.
func operationOf(kind command.OpKind) operation {
	if i := slices.IndexFunc(operations[:], func(o operation) bool { return o.kind == kind }); i >= 0 {
		return operations[i]
	}
	return operation{}
}

// txnRequest converts a validated transaction.
func txnRequest(t *api.Txn) *txn.Request {
	return &txn.Request{
		If: convert(t.If, coreCondition), Then: convert(t.Then, coreOp), Else: convert(t.Else, coreOp), HasElse: t.Else != nil,
		Protocol: cmp.Or(coreProtocols[t.Protocol], command.Auto), Timeout: t.Timeout, Managed: t.Managed,
	}
}

// coreCondition converts a condition. The decoder sets only the field of its test.
func coreCondition(c *api.TxnCondition) command.TxnCondition {
	want := cmp.Or(command.Version(c.Version), command.Version(c.Token))
	core := command.TxnCondition{Test: tests[c.Test], Key: c.Key, Value: c.Value, Want: want, Range: countRange(c.Range)}
	core.Min, core.Max = c.Min, c.Max
	if c.Field != "" {
		core.Test, core.Field = fieldTests[c.Test], []byte(c.Field)
	}
	return core
}

// coreOp converts an operation. It panics if the decoder accepts one that has no row in operations.
func coreOp(o *api.TxnOp) command.TxnOp {
	row := func(known operation) bool {
		return known.name == o.Kind && known.kind.OnRange() == (o.Range != nil) && (known.kind == command.OpAddField) == (o.Field != "")
	}
	kind := operations[slices.IndexFunc(operations[:], row)].kind
	op := command.TxnOp{Kind: kind, Key: o.Key, Value: o.Value, TTL: wholeTTL(o.TTL), KeepTTL: o.KeepTTL, By: o.By, Min: o.Min, Max: o.Max}
	op.Managed = o.Managed
	switch kind {
	case command.OpAppend:
		op.Range, op.Edit = command.JournalRange(o.Key), coreEdit(o)
	case command.OpPatch, command.OpAddField:
		op.Edit = coreEdit(o)
	default:
		op.Range = opRange(o)
	}
	if o.ContentType != "" {
		op.ContentType = []byte(o.ContentType)
	}
	return op
}

// mayTransact returns an api.ErrForbidden unless the sender of r may do all that either branch of a transaction does.
func mayTransact(r *http.Request, t *txn.Request) error {
	sender := senderOf(r)
	if sender == nil || sender.Admin {
		return nil
	}
	for i := range t.If {
		if err := mayUse(sender, "read", t.If[i].Key, t.If[i].Range); err != nil {
			return err
		}
	}
	for _, op := range slices.Concat(t.Then, t.Else) {
		if err := mayExecute(sender, &op); err != nil {
			return err
		}
	}
	return nil
}

// mayExecute is mayTransact for one operation.
func mayExecute(sender *api.Token, op *command.TxnOp) (err error) {
	if op.Kind == command.OpAppend {
		return mayAppend(sender, op)
	}
	if operationOf(op.Kind).reads {
		err = mayUse(sender, "read", op.Key, op.Range)
	}
	if err == nil && op.Kind.Exclusive() {
		err = mayUse(sender, "write", op.Key, op.Range)
	}
	return err
}

// changesNothing reports whether a transaction only reads. Unlike txn.Request.ReadOnly, it holds with ranges too, which use the log.
func changesNothing(t *txn.Request) bool { return t.IdempotencyKey == nil && !t.Writes() }

// opResult converts the result of an operation.
func opResult(o *command.OpResult) api.TxnOpResult {
	switch o.Kind {
	case command.OpList:
		return api.TxnOpResult{Items: convert(o.Items, listedItem)}
	case command.OpDeleteRange:
		return api.TxnOpResult{Deleted: new(int(o.Deleted))}
	}
	r := api.TxnOpResult{Key: o.Key, Exists: o.Exists && o.Kind != command.OpDelete, Version: api.Version(o.Version)}
	if r.Exists && o.Kind.Traits().Returns != command.NoValue {
		r.Value = orEmpty(o.Value)
	}
	return r
}

// txnResult converts the outcome of a committed transaction.
func txnResult(out *txn.Outcome) *api.TxnResult {
	r := &api.TxnResult{
		Txn: out.ID, Committed: true, Branch: api.SectionThen, Protocol: wireProtocol(out.Protocol),
		Results: convert(out.Results, opResult), Partitions: out.Participants, Attempts: int(out.Attempts),
		ResultsTruncated: out.Truncated,
	}
	if out.Decision == command.DecideElse {
		r.Branch = api.SectionElse
	}
	return r
}

// failedError converts the outcome of a transaction without effect to an error. For a read-only transaction, the
// error has no id, because its status is not stored.
func failedError(out *txn.Outcome, req *txn.Request) error {
	if err := out.Protected(); err != nil {
		return &txn.Error{ID: out.ID, Err: err}
	}
	failed := convert(out.Failed, func(f *txn.Failure) api.TxnFailure { return txnFailure(f, req) })
	err := withBounds(&api.TxnFailedError{Failed: failed}, req)
	if req.ReadOnly() {
		return err
	}
	return &txn.Error{ID: out.ID, Err: err}
}

func txnFailure(f *txn.Failure, req *txn.Request) api.TxnFailure {
	w := api.TxnFailure{In: cmp.Or(sections[f.In], api.SectionIf), Index: int(f.Index), Code: failureCodes[f.Op], Field: arrayPointer(f, req)}
	switch {
	case f.Lock:
		w.Lock, w.Token = f.Key, api.FencingToken(f.Version)
	case f.Range:
		w.Prefix, w.Count = f.Key, f.Count()
	default:
		w.Key, w.Version = f.Key, api.Version(f.Version)
	}
	return w
}
