package server

import (
	"github.com/labstack/echo/v4"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// maxTxnBody is the size limit for the body of a transaction, in bytes: its keys and values with every byte
// escaped as \u0000, and 2 KiB for the rest of each condition and operation.
const maxTxnBody = 6*api.MaxTxnBytes + api.MaxTxnItems*(2<<10)

// errNoTransactor is returned by a Server without a Transactor.
var errNoTransactor = detailed{api.ErrNotReady, "this node does not run transactions"}

// readTxn reads and validates a transaction, for which claim gets the memory. It ignores the Content-Type, because curl -d sends that
// of a form.
func (s *Server) readTxn(c echo.Context, claim *budget.Claim) (*txn.Request, error) {
	r := c.Request()
	if _, err := parseQuery(r.URL.RawQuery, noParams); err != nil {
		return nil, err
	}
	if s.txns == nil {
		return nil, errNoTransactor
	}
	key, err := idempotencyKey(r.Header)
	if err != nil {
		return nil, err
	}
	body, err := s.readBody(c, bodyKind{"body", maxTxnBody, txnMemory}, claim, make([]byte, 0, bodyHint(r, txnMemory)))
	if err != nil {
		return nil, err
	}
	wire, err := api.DecodeTxn(body, s.cfg.MaxValueBytes)
	if err != nil {
		return nil, err
	}
	req := txnRequest(wire)
	if err := mayTransact(r, req); err != nil {
		return nil, err
	}
	if key != "" {
		req.IdempotencyKey = hashIdempotencyKey(principal(r), key, body)
	}
	return req, nil
}

// txnRequest converts a validated transaction.
func txnRequest(t *api.Txn) *txn.Request {
	r := &txn.Request{
		If: make([]command.TxnCondition, len(t.If)), Then: txnOps(t.Then), Else: txnOps(t.Else), HasElse: t.Else != nil,
		Protocol: coreProtocol(t.Protocol), Timeout: t.Timeout,
	}
	for i := range t.If {
		r.If[i] = coreCondition(&t.If[i])
	}
	return r
}

func coreProtocol(p api.TxnProtocol) command.Protocol {
	switch p {
	case api.Protocol2PC:
		return command.TwoPhase
	case api.Protocol3PC:
		return command.ThreePhase
	default:
		return command.Auto
	}
}

func coreCondition(c *api.TxnCondition) command.TxnCondition {
	core := command.TxnCondition{Key: c.Key}
	switch c.Test {
	case api.TestVersion:
		core.Test, core.Want = command.TestVersion, command.Version(c.Version)
	case api.TestExists:
		core.Test = command.TestExists
	case api.TestAbsent:
		core.Test = command.TestAbsent
	case api.TestValue:
		core.Test, core.Value = command.TestValue, c.Value
	case api.TestToken:
		core.Test, core.Want = command.TestFencingToken, command.Version(c.Token)
	}
	return core
}

func txnOps(ops []api.TxnOp) []command.TxnOp {
	core := make([]command.TxnOp, len(ops))
	for i := range ops {
		o := &ops[i]
		core[i] = command.TxnOp{
			Kind: coreKind(o.Kind), Key: o.Key, Value: o.Value, TTL: wholeTTL(o.TTL),
			KeepTTL: o.KeepTTL, By: o.By, Min: o.Min, Max: o.Max,
		}
		if o.ContentType != "" {
			core[i].ContentType = []byte(o.ContentType)
		}
	}
	return core
}

func coreKind(kind api.TxnOpKind) command.OpKind {
	switch kind {
	case api.OpPut:
		return command.OpPut
	case api.OpDelete:
		return command.OpDelete
	case api.OpAdd:
		return command.OpAdd
	case api.OpTouch:
		return command.OpTouch
	default:
		return command.OpGet
	}
}
