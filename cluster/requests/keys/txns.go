package keys

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// Txns carries the commit protocol: between coordinators and groups, and between coordinators.
type Txns struct {
	cfg   Config
	onAsk func(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error)

	transact     router.Method[[]byte, command.Result]
	readKeys     router.Method[readKeysRequest, command.ReadSet]
	readParts    router.Method[[]command.PartKeys, []*command.ReadSet]
	txnState     router.Method[command.TxnID, command.TxnStatus]
	storedAnswer router.Method[*command.IdempotencyKey, []byte]
	keyRecord    router.Method[*command.IdempotencyKey, command.KeyRecord]
}

// NewTxns returns the Txns of a node. onAsk has the node's coordinator answer an Ask.
func NewTxns(cfg Config, onAsk func(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error)) *Txns {
	t, r := &Txns{cfg: cfg, onAsk: onAsk}, cfg.Router
	t.transact = router.RegisterCommand(r, router.NumberTransact, t.transactLocal)
	t.readKeys = router.Register(r, router.NumberReadKeys,
		encodeReadKeys, decodeReadKeys, byValue(command.AppendReadSet), command.DecodeReadSet, t.readKeysLocal)
	t.readParts = router.Register(r, router.NumberReadParts, encodeParts, decodeParts, encodeSets, decodeSets, t.readPartsLocal)
	t.txnState = router.Register(r, router.NumberTxnState,
		encodeFixed, decodeFixed[command.TxnID], byValue(command.AppendTxnStatus), command.DecodeTxnStatus, atLeader(&t.cfg, storage.ReadTxn))
	t.storedAnswer = router.Register(r, router.NumberStoredAnswer,
		encodeFixed, decodeIdempotencyKey, router.SameBytes, router.DecodeBytes, atLeader(&t.cfg, storage.StoredResponse))
	t.keyRecord = router.Register(r, router.NumberKeyRecord,
		encodeFixed, decodeIdempotencyKey, byValue(command.AppendKeyRecord), command.DecodeKeyRecord, atLeader(&t.cfg, storage.ReadKeyRecord))
	r.HandleAsync(router.NumberTransact, t.handleTransact)
	r.Handle(router.NumberAskTxn, func(ctx context.Context, from ring.NodeID, _ ring.PartitionID, body []byte) ([]byte, error) {
		return onAsk(ctx, from, body)
	})
	return t
}

// Transact sends an encoded command of the commit protocol to the leader of partition p, and returns what the group answered
// from applied state. Such commands may be repeated, since the record of the transaction answers duplicates. So Transact
// repeats attempts of unknown outcome until ctx ends.
//
// Errors: ErrUnknownOutcome if the command may have been applied or may be applied later. With ErrUnavailable, ErrOverloaded,
// ErrDiskFull, ErrNotMember or ErrClosed it was not and will not be.
func (t *Txns) Transact(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	res, _, err := router.Repeat(ctx, t.cfg.Router, &t.transact, p, cmd)
	return res, err
}

// BeginTransact is the first attempt of Transact, without waiting. It calls done once, on a goroutine that done must not block.
// If another node leads p, the attempt is abandoned at until or some seconds later. If this node leads p, until bounds the wait
// for key locks; a command that is in the raft log ends when its outcome is known. cmd belongs to the node from then on.
// Errors: as Transact, which may still succeed.
func (t *Txns) BeginTransact(p ring.PartitionID, cmd []byte, until time.Time, done func(command.Result, error)) {
	to, within := t.cfg.Router.Pick(p, false, 0), time.Until(until)
	switch {
	case within <= 0:
		done(command.Result{}, t.attemptError(p, to, replica.ErrDropped))
	case to == 0:
		done(command.Result{}, t.attemptError(p, to, router.ErrNotMember))
	case to == t.cfg.Router.Self():
		t.beginLocal(p, cmd, within, func(res command.Result, err error) { done(res, t.attemptError(p, to, err)) })
	default:
		t.cfg.Router.SendAsync(to, router.NumberTransact, until, router.EncodeBytes(p, cmd), func(resp []byte, w traffic.Waits, err error) {
			var res command.Result
			if err != nil {
				err = router.DecodeError(p, err)
			} else {
				res, err = command.DecodeResult(resp)
			}
			res.Waited = w&traffic.Lock != 0
			if res.Status == command.StatusTxn {
				res.Examined, res.Count = res.Count, 0
			}
			done(res, t.attemptError(p, to, err))
		})
	}
}

// attemptError turns the error of one attempt into one for the coordinator. The router notes if the node does not lead p.
func (t *Txns) attemptError(p ring.PartitionID, to ring.NodeID, err error) error {
	if err == nil {
		return nil
	}
	t.cfg.Router.ShouldRetry(p, to, router.Options{Repeatable: true}, err)
	if router.NotApplied(err) {
		return fmt.Errorf("%w: %w", router.ErrUnavailable, err)
	}
	return router.UnknownOutcome(err)
}

// beginLocal is transactLocal without waiting. within is how long the coordinator waits.
func (t *Txns) beginLocal(p ring.PartitionID, cmd []byte, within time.Duration, done func(command.Result, error)) {
	err := t.admit(p, cmd)
	if err == nil {
		err = t.cfg.Executor.ApplyAsync(p, cmd, within, done)
	}
	if err != nil {
		done(command.Result{}, err)
	}
}

// handleTransact takes a command of another node's coordinator.
func (t *Txns) handleTransact(p ring.PartitionID, cmd []byte, within time.Duration, respond transport.Respond) {
	t.beginLocal(p, cmd, within, func(res command.Result, err error) {
		if err != nil {
			status, body := router.EncodeError(err)
			respond(t.cfg.Router.WithWaits(status, waitsOf(&res)), body)
			return
		}
		if res.Examined > 0 {
			res.Count = res.Examined // the result of a transaction has no other use for it
		}
		respond(t.cfg.Router.WithWaits(transport.StatusOK, waitsOf(&res)), router.EncodeResult(res))
	})
}

// waitsOf returns what a command has waited for at this node.
func waitsOf(res *command.Result) traffic.Waits {
	if res.Waited {
		return traffic.Lock
	}
	return 0
}

func (t *Txns) transactLocal(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	if err := t.admit(p, cmd); err != nil {
		return command.Result{}, err
	}
	return t.cfg.Executor.Apply(ctx, p, cmd)
}

// admit refuses commands that there is no disk space for. A prepare that needs space is not refused, but denied in place: only a
// refusal in the raft log is a vote (R3).
func (t *Txns) admit(p ring.PartitionID, cmd []byte) error {
	h, err := command.Inspect(cmd, nil)
	if err != nil || h.Kind < command.KindPrepare || h.Kind > command.KindForget {
		return router.ErrMalformed // other commands must not be repeated
	}
	admit := t.cfg.Admit
	if h.Kind == command.KindPrepare || h.Kind == command.KindSingle {
		admit = t.cfg.AdmitWrite // one that only deletes is taken whenever a single delete is
	}
	if err := admit(p, cmd); err != nil {
		if !errors.Is(err, diskspace.ErrFull) || t.cfg.DiskUsage() == worker.Full || command.SpaceOf(cmd) == command.SpaceNone {
			return err
		}
		command.SetRejectReason(cmd, command.ReasonDiskFull)
	}
	return nil
}

// ReadKeys reads the items of keys and the fencing tokens of client locks in partition p, all as of one moment between the call
// and the return at which no transaction held any of them exclusively. Errors: ErrUnavailable, ErrOverloaded;
// engine.ErrTooLarge if the result is larger than a partition's limit.
func (t *Txns) ReadKeys(ctx context.Context, p ring.PartitionID, keys, locks [][]byte) (command.ReadSet, error) {
	if len(locks) == 0 && t.cfg.Router.Follows(p) {
		if set, ok, err := t.ReadKeysAsFollower(ctx, p, keys); ok {
			return set, err
		}
	}
	admit := func(set command.ReadSet) error { return budget.Of(ctx).Take(int64(setBytes(&set))) }
	set, err := router.Read(ctx, t.cfg.Router, &t.readKeys, p, router.Options{Repeatable: true}, readKeysRequest{keys, locks}, admit)
	return set, router.ReadError(err)
}

// Revision reads no keys at the leader of p: every build answers that with the partition's revision.
func (t *Txns) Revision(ctx context.Context, p ring.PartitionID) (command.Version, error) {
	set, err := router.Call(ctx, t.cfg.Router, &t.readKeys, p, router.Options{Repeatable: true}, readKeysRequest{})
	return set.Revision, err
}

// ReadKeysAsFollower reads keys of a partition that another node leads from this node's replica. It returns false if the request must go
// to the leader.
func (t *Txns) ReadKeysAsFollower(ctx context.Context, p ring.PartitionID, keys [][]byte) (set command.ReadSet, ok bool, err error) {
	v, clock, ok := t.cfg.Executor.FollowerView(ctx, p, keys...)
	if !ok {
		return command.ReadSet{}, false, nil
	}
	defer v.Close()
	set, err = t.cfg.readSet(v, p, clock, keys, nil, budget.Of(ctx).Take)
	return set, err == nil || errors.Is(err, budget.ErrExhausted) || errors.Is(err, budget.ErrTooLarge), err
}

func (t *Txns) readKeysLocal(ctx context.Context, p ring.PartitionID, r readKeysRequest) (command.ReadSet, error) {
	v, err := t.cfg.Executor.View(ctx, p, r.keys, r.locks)
	if err != nil {
		return command.ReadSet{}, err
	}
	defer v.Close()
	clock, leads := t.cfg.Executor.Clock(p)
	if !leads {
		clock = 0
	}
	return t.cfg.readSet(v, p, clock, r.keys, r.locks, budget.Of(ctx).Take)
}

// atLeader makes the local half of a call that reads records of transactions, which no key lock guards.
func atLeader[Req, Resp any](
	c *Config, find func(engine.Reader, ring.PartitionID, Req) (Resp, error),
) func(context.Context, ring.PartitionID, Req) (Resp, error) {
	return func(ctx context.Context, p ring.PartitionID, req Req) (resp Resp, err error) {
		v, err := c.Executor.View(ctx, p, nil, nil)
		if err != nil {
			return resp, err
		}
		defer v.Close()
		resp, err = find(v, p, req)
		return resp, c.Reported(p, err)
	}
}

// TxnState returns what partition p knows of a transaction, as of a moment between the call and the return. Errors: ErrUnavailable,
// ErrOverloaded.
func (t *Txns) TxnState(ctx context.Context, p ring.PartitionID, id command.TxnID) (command.TxnStatus, error) {
	return read(ctx, t.cfg.Router, &t.txnState, p, id)
}

// StoredAnswer returns what partition p has stored as the answer to requests with the idempotency key t, as of a moment between the
// call and the return; nil if it has none. Errors: ErrUnavailable, ErrOverloaded.
func (t *Txns) StoredAnswer(ctx context.Context, p ring.PartitionID, key *command.IdempotencyKey) ([]byte, error) {
	answer, err := read(ctx, t.cfg.Router, &t.storedAnswer, p, key)
	if len(answer) == 0 {
		answer = nil
	}
	return answer, err
}

// KeyRecord returns what partition p has stored for the idempotency key t, as of a moment between the call and the return.
// Errors: ErrUnavailable, ErrOverloaded.
func (t *Txns) KeyRecord(ctx context.Context, p ring.PartitionID, key *command.IdempotencyKey) (command.KeyRecord, error) {
	return read(ctx, t.cfg.Router, &t.keyRecord, p, key)
}

// AskTxn asks the coordinator of another node, or of this one: cluster.Config.OnTxn answers there. Errors: ErrUnavailable if the node
// was not asked, ErrUnknownOutcome if it may have been; what OnTxn returned, as text if it was another node's.
func (t *Txns) AskTxn(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
	if to == t.cfg.Router.Self() {
		return t.onAsk(ctx, to, body)
	}
	resp, err := t.cfg.Router.Send(ctx, to, router.NumberAskTxn, router.EncodeBytes(0, body))
	var status *transport.StatusError
	switch {
	case err == nil:
		return resp, nil
	case errors.As(err, &status):
		return nil, fmt.Errorf("ask node %d: %w", to, router.DecodeError(0, err))
	case transport.Unsent(err):
		return nil, fmt.Errorf("ask node %d: %w: %w", to, router.ErrUnavailable, err)
	}
	return nil, fmt.Errorf("ask node %d: %w: %w", to, router.ErrUnknownOutcome, err)
}
