package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/cluster/diskspace"
	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/transport"
	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// txns carries the commit protocol: between coordinators and groups, and between coordinators.
type txns struct {
	*localNode
	router   *router.Router
	methods  *methods
	executor *executor.Executor
	disk     *diskGuard
}

// Transact sends a command to the leader of p.
func (t *txns) Transact(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	var res command.Result
	sent := false // an attempt may have had an effect
	err := t.router.Route(ctx, p, router.Options{Repeatable: true}, func(ctx context.Context, to ring.NodeID) (err error) {
		res, err = router.CallNode(ctx, t.router, to, &t.methods.transact, p, cmd)
		sent = sent || err != nil && !router.NotApplied(err)
		return err
	})
	err = router.WriteError(err)
	if err != nil && sent && !errors.Is(err, ErrUnknownOutcome) {
		return command.Result{}, router.UnknownOutcome(err)
	}
	return res, err
}

// Begin is the first attempt of Transact, without waiting.
func (t *txns) Begin(p ring.PartitionID, cmd []byte, until time.Time, done func(command.Result, error)) {
	to, within := t.router.Pick(p, false, 0), time.Until(until)
	switch {
	case within <= 0:
		done(command.Result{}, t.attemptError(p, to, replica.ErrDropped))
	case to == 0:
		done(command.Result{}, t.attemptError(p, to, ErrNotMember))
	case to == t.self():
		t.beginLocal(p, cmd, within, func(res command.Result, err error) { done(res, t.attemptError(p, to, err)) })
	default:
		t.router.SendAsync(to, router.NumberTransact, until, encodeBytes(p, cmd), func(resp []byte, err error) {
			var res command.Result
			if err != nil {
				err = router.DecodeError(p, err)
			} else {
				res, err = command.DecodeResult(resp)
			}
			done(res, t.attemptError(p, to, err))
		})
	}
}

// attemptError turns the error of one attempt into one for the coordinator. The router notes if the node does not lead p.
func (t *txns) attemptError(p ring.PartitionID, to ring.NodeID, err error) error {
	if err == nil {
		return nil
	}
	t.router.ShouldRetry(p, to, router.Options{Repeatable: true}, err)
	if router.NotApplied(err) {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return router.UnknownOutcome(err)
}

// beginLocal is transactLocal without waiting. within is how long the coordinator waits.
func (t *txns) beginLocal(p ring.PartitionID, cmd []byte, within time.Duration, done func(command.Result, error)) {
	err := t.admit(p, cmd)
	if err == nil {
		err = t.executor.ApplyAsync(p, cmd, within, done)
	}
	if err != nil {
		done(command.Result{}, err)
	}
}

// BeginRequest takes requests of other nodes that need no goroutine while they wait: commands of the commit protocol, and calls
// to be relayed (transport.Config.Begin).
func (t *txns) BeginRequest(_ ring.NodeID, method uint8, within time.Duration, body []byte, respond transport.Respond) bool {
	switch {
	case method == uint8(router.NumberRelay):
		t.router.Relay(within, body, respond)
		return true
	case method != uint8(router.NumberTransact) || len(body) < 2:
		return false
	}
	p := ring.PartitionID(body[0])<<8 | ring.PartitionID(body[1])
	t.beginLocal(p, body[2:], within, func(res command.Result, err error) {
		if err != nil {
			respond(router.EncodeError(err))
			return
		}
		respond(transport.StatusOK, encodeResult(res))
	})
	return true
}

func (t *txns) transactLocal(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	cmd = append([]byte(nil), cmd...) // the worker changes it in place, also after an attempt was abandoned
	if err := t.admit(p, cmd); err != nil {
		return command.Result{}, err
	}
	return t.executor.Apply(ctx, p, cmd)
}

// admit refuses commands that there is no disk space for. A prepare is not refused, but denied in place: only a refusal in the raft
// log is a vote (R3).
func (t *txns) admit(p ring.PartitionID, cmd []byte) error {
	if h, err := command.Inspect(cmd, nil); err != nil || h.Kind < command.KindPrepare || h.Kind > command.KindForget {
		return router.ErrMalformed // other commands must not be repeated
	}
	if err := t.disk.admit(p, cmd); err != nil {
		if !errors.Is(err, diskspace.ErrFull) || t.disk.readOnly() || !command.NeedsSpace(cmd) {
			return err
		}
		command.SetRejectReason(cmd, command.ReasonDiskFull)
	}
	return nil
}

// ReadKeys reads keys and client locks of p as of one moment.
func (t *txns) ReadKeys(ctx context.Context, p ring.PartitionID, keys, locks [][]byte) (command.ReadSet, error) {
	if len(locks) == 0 && t.router.Follows(p) {
		if set, ok, err := t.readKeysAsFollower(ctx, p, keys); ok {
			return set, err
		}
	}
	admit := func(set command.ReadSet) error {
		size := 0
		for i := range set.Items {
			size += len(set.Items[i].Value)
		}
		return budget.Of(ctx).Take(int64(size))
	}
	set, err := router.Read(ctx, t.router, &t.methods.readKeys, p, router.Options{Repeatable: true}, readKeysRequest{keys, locks}, admit)
	return set, router.ReadError(err)
}

// readKeysAsFollower reads keys of a partition that another node leads from this node's replica. It returns false if the request must go
// to the leader.
func (t *txns) readKeysAsFollower(ctx context.Context, p ring.PartitionID, keys [][]byte) (set command.ReadSet, ok bool, err error) {
	v, _, ok := t.executor.FollowerView(ctx, p, keys...)
	if !ok {
		return command.ReadSet{}, false, nil
	}
	defer v.Close()
	set, err = storage.ReadKeysIf(v, p, keys, nil, budget.Of(ctx).Take)
	return set, err == nil || errors.Is(err, budget.ErrExhausted) || errors.Is(err, budget.ErrTooLarge), err
}

func (t *txns) readKeysLocal(ctx context.Context, p ring.PartitionID, r readKeysRequest) (command.ReadSet, error) {
	v, err := t.executor.View(ctx, p, r.keys, r.locks)
	if err != nil {
		return command.ReadSet{}, err
	}
	defer v.Close()
	if t.executor.ClientsWait() {
		return command.ReadSet{}, ErrRestoring
	}
	return storage.ReadKeysIf(v, p, r.keys, r.locks, budget.Of(ctx).Take)
}

// State returns what p knows of a transaction.
func (t *txns) State(ctx context.Context, p ring.PartitionID, id command.TxnID) (command.TxnStatus, error) {
	status, err := router.Call(ctx, t.router, &t.methods.txnState, p, router.Options{Repeatable: true}, id)
	return status, router.ReadError(err)
}

func (t *txns) stateLocal(ctx context.Context, p ring.PartitionID, id command.TxnID) (command.TxnStatus, error) {
	v, err := t.executor.View(ctx, p, nil, nil)
	if err != nil {
		return command.TxnStatus{}, err
	}
	defer v.Close()
	return storage.ReadTxn(v, p, id)
}

// StoredAnswer returns the stored answer to an idempotency key.
func (t *txns) StoredAnswer(ctx context.Context, p ring.PartitionID, token *command.IdempotencyKey) ([]byte, error) {
	answer, err := router.Call(ctx, t.router, &t.methods.storedAnswer, p, router.Options{Repeatable: true}, token)
	if len(answer) == 0 {
		answer = nil
	}
	return answer, router.ReadError(err)
}

func (t *txns) storedAnswerLocal(ctx context.Context, p ring.PartitionID, token *command.IdempotencyKey) ([]byte, error) {
	v, err := t.executor.View(ctx, p, nil, nil)
	if err != nil {
		return nil, err
	}
	defer v.Close()
	return storage.StoredResponse(v, p, token)
}

// KeyRecord returns what p has stored for an idempotency key.
func (t *txns) KeyRecord(ctx context.Context, p ring.PartitionID, key *command.IdempotencyKey) (command.KeyRecord, error) {
	record, err := router.Call(ctx, t.router, &t.methods.keyRecord, p, router.Options{Repeatable: true}, key)
	return record, router.ReadError(err)
}

func (t *txns) keyRecordLocal(ctx context.Context, p ring.PartitionID, key *command.IdempotencyKey) (command.KeyRecord, error) {
	v, err := t.executor.View(ctx, p, nil, nil)
	if err != nil {
		return command.KeyRecord{}, err
	}
	defer v.Close()
	return storage.ReadKeyRecord(v, p, key)
}

// Ask asks the coordinator of a node.
func (t *txns) Ask(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
	if to == t.self() {
		return t.handleAsk(ctx, to, 0, body)
	}
	resp, err := t.router.Send(ctx, to, router.NumberAskTxn, encodeBytes(0, body))
	var status *transport.StatusError
	switch {
	case err == nil:
		return resp, nil
	case errors.As(err, &status):
		return nil, fmt.Errorf("ask node %d: %w", to, router.DecodeError(0, err))
	case transport.Unsent(err):
		return nil, fmt.Errorf("ask node %d: %w: %w", to, ErrUnavailable, err)
	}
	return nil, fmt.Errorf("ask node %d: %w: %w", to, ErrUnknownOutcome, err)
}

// handleAsk has the coordinator of this node answer.
func (t *txns) handleAsk(ctx context.Context, from ring.NodeID, _ ring.PartitionID, body []byte) ([]byte, error) {
	if t.cfg.OnTxn == nil || !t.isMember() {
		return nil, ErrNotMember
	}
	return t.cfg.OnTxn(ctx, from, body)
}
