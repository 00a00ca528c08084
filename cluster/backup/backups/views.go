package backups

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/consistentcut"
	"github.com/ringkv/ringkv/cluster/requests/pinned"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// maxViewIdle is how long the view of a backup stays open without a request. The coordinator gives up earlier.
const maxViewIdle = 90 * time.Second

// backupStep is what a coordinator asks for.
type backupStep string

const (
	stepHold     backupStep = "hold"     // first round → []worker.Led
	stepView     backupStep = "view"     // second round, for Led
	stepInDoubt  backupStep = "doubt"    // → []viewedPartition
	stepStatus   backupStep = "status"   // of Txns → []command.TxnStatus
	stepTimeline backupStep = "timeline" // logs one for each of Led → []uint32, their IDs; since feature.Timelines
	stepPlan     backupStep = "plan"     // → planned
	stepBlock    backupStep = "block"    // a block from From on, up to the end of partition Last → backupBlock
	stepRun      backupStep = "run"      // stepBlock up to Blocks times → the answers, each with a length prefix
	stepClose    backupStep = "close"
)

// Request is a coordinator's request to a node, as JSON.
type Request struct {
	ID     uint64
	Step   backupStep
	Led    []worker.Led     `json:",omitempty"`
	Txns   []participantTxn `json:",omitempty"`
	From   backupPosition
	Plan   *readPlan        `json:",omitempty"`
	Last   ring.PartitionID `json:",omitempty"`
	Blocks int              `json:",omitempty"`
	Paced  bool             `json:",omitempty"` // the hold is for changes
	Held   time.Duration    `json:",omitempty"` // close: how long that may have held another node
}

type participantTxn struct {
	Partition ring.PartitionID
	Txn       command.TxnID
}

// viewedPartition describes a partition in a view.
type viewedPartition struct {
	Partition   ring.PartitionID
	Keys, Bytes uint64
	Revision    command.Version
	InDoubt     []*command.InDoubtTxn
	Position    backupfile.PartitionPosition
	Restore     uint64 `json:",omitempty"`
	Suspension  uint64 `json:",omitempty"` // the epoch
	Successor   string `json:",omitempty"`
	Timelines   []byte `json:",omitempty"` // by layout.AppendTimelines, if there are any

	node ring.NodeID // that has the view
}

// backupPosition is where a block begins: at a key of a partition, or, behind all keys, at an idempotency key.
type backupPosition struct {
	Partition ring.PartitionID
	Key, End  []byte // End: nil for no bound
	After     uint64 `json:",omitempty"` // of changes: Key is in the piece that follows this index
	Through   uint64 `json:",omitempty"` // and ends with this one
	Responses bool
	Hash      []byte
}

// Views are the views that this node has opened for backups.
type Views struct {
	cfg    Config
	method router.Method[Request, []byte]
	pace   pace
	open   *pinned.Registry[*backupView]
}

// NewViews returns the Views of a node.
func NewViews(cfg Config) *Views {
	b := &Views{cfg: cfg, pace: pace{suspended: cfg.Suspended}}
	// There is no pool: the Taker limits the backups, and snapshot streams that fill theirs must not keep a backup from running.
	b.open = pinned.New[*backupView](pinned.Config{
		Context: cfg.Context, Go: cfg.Go, DiskUsage: cfg.DiskUsage, MaxIdle: maxViewIdle, ErrNoView: errNoView,
		ErrIdle:     errors.New("the backup was not read for too long"),
		ErrDiskFull: fmt.Errorf("%w: node %s aborted the backup, because a backup keeps old data on the disk", diskspace.ErrFull, cfg.Name),
	})
	b.method = router.Register(cfg.Router, router.NumberBackup,
		router.EncodeJSON[Request], router.DecodeJSON[Request], router.SameBytes, router.DecodeBytes, b.handle)
	return b
}

// Ask has the Views of a node execute a step. The node may be this one.
func (b *Views) Ask(ctx context.Context, to ring.NodeID, r Request) ([]byte, error) {
	return router.CallNode(ctx, b.cfg.Router, to, &b.method, 0, r)
}

// backupView is the view of one backup. One step uses it at a time.
type backupView struct {
	view   engine.View
	zstd   *backupfile.Compressor
	parts  []viewPart // in ascending order
	prefix []byte     // of the readPlan
}

func (v *backupView) Close() { v.view.Close() }

// viewPart is a partition in a view.
type viewPart struct {
	worker.Led
	meta layout.Meta // before settling; describe reads it

	reader      engine.Reader                 // the view in which the settled transactions have committed; nil before settle
	settledKeys [][]byte                      // that they have changed
	since       *backupfile.PartitionPosition // nil: all keys are read
	piece       *piece                        // that is being read
	counted     keyCount
}

// index returns the position of a partition in parts.
func (v *backupView) index(p ring.PartitionID) (int, bool) {
	return slices.BinarySearchFunc(v.parts, p, func(part viewPart, p ring.PartitionID) int { return cmp.Compare(part.Partition, p) })
}

var errNoView = errors.New("the node has no view for this backup any more")

// handle executes a step on this node.
func (b *Views) handle(ctx context.Context, _ ring.PartitionID, r Request) ([]byte, error) {
	if !b.cfg.Member() {
		return nil, router.ErrNotMember
	}
	switch r.Step {
	case stepHold:
		return b.hold(ctx, r.ID, r.Paced)
	case stepView:
		return nil, b.openView(ctx, r.ID, r.Led)
	case stepTimeline:
		return b.beginTimelines(ctx, r.ID, r.Led)
	case stepClose:
		b.pace.rest(r.Held)
		b.close(r.ID)
		return nil, nil
	}
	var answer []byte
	err := b.open.Use(ctx, r.ID, func(v *backupView) (err error) {
		answer, err = b.readStep(ctx, v, r)
		return err
	})
	return answer, err
}

// readStep executes a step that reads a view.
func (b *Views) readStep(ctx context.Context, v *backupView, r Request) ([]byte, error) {
	switch r.Step {
	case stepInDoubt:
		return v.describe()
	case stepStatus:
		return v.status(r.Txns)
	case stepPlan:
		return b.plan(v, r.Plan)
	case stepBlock:
		return b.readBlock(ctx, v, r.From, r.Last)
	case stepRun:
		return b.readRun(ctx, v, r)
	}
	return nil, router.ErrMalformed
}

// noteDamage reports an error that is damage in a partition. It returns the error.
func (b *Views) noteDamage(p ring.PartitionID, err error) error {
	if errors.Is(err, engine.ErrCorrupt) {
		b.cfg.Corrupt(p, err)
	}
	return err
}

func (b *Views) hold(ctx context.Context, id uint64, paced bool) ([]byte, error) {
	limit := b.cfg.holdLimit()
	led, err := executor.Ask(ctx, b.cfg.Executor, func(w *worker.Worker) []worker.Led {
		if led, ok := w.Hold(id, limit); ok {
			if paced {
				b.pace.begin(id, limit)
			}
			return append([]worker.Led{}, led...)
		}
		return nil
	})
	if err == nil && led == nil {
		err = fmt.Errorf("%w: another backup begins", router.ErrOverloaded)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(led)
}

// openView confirms the leaderships, and opens a view that ends the hold.
func (b *Views) openView(ctx context.Context, id uint64, led []worker.Led) error {
	err := b.confirm(ctx, led)
	zstd, zstdErr := backupfile.NewCompressor()
	err = errors.Join(err, zstdErr)
	v := &backupView{zstd: zstd}
	opened := make(chan engine.View, 1)
	if !b.cfg.Executor.Do(func(w *worker.Worker) {
		defer b.pace.end(id)
		if err != nil || ctx.Err() != nil {
			w.Release(id)
			opened <- nil
			return
		}
		opened <- w.ViewHeld(id, led)
	}) {
		return router.ErrClosed
	}
	select {
	case v.view = <-opened:
	case <-b.cfg.Context.Done(): // the worker may have ended before it opened the view
		select {
		case v.view = <-opened:
		case <-time.After(time.Second):
		}
	}
	if v.view == nil {
		return errors.Join(err, errNoView)
	}
	for _, l := range led {
		v.parts = append(v.parts, viewPart{Led: l})
	}
	return b.open.Keep(id, v)
}

// confirm is ReadIndex for all partitions at once. ViewHeld finds their terms unchanged since the hold, so it was in these terms.
func (b *Views) confirm(ctx context.Context, led []worker.Led) error {
	partitions := make([]ring.PartitionID, len(led))
	for i, l := range led {
		partitions[i] = l.Partition
	}
	b.cfg.Executor.NoteReads()
	confirmed, err := b.cfg.Executor.ConfirmAll(ctx, partitions)
	if err == nil && len(confirmed.Refused) > 0 {
		return confirmed.Refused[0].Err
	}
	return err
}

func (b *Views) close(id uint64) {
	b.open.Close(id)
	b.cfg.Executor.Do(func(w *worker.Worker) {
		w.Release(id)
		b.pace.end(id)
	})
}

// describe refuses a view with a part of a restored backup: a backup of it would be valid, and lack keys.
func (v *backupView) describe() ([]byte, error) {
	out := make([]viewedPartition, len(v.parts))
	for i := range v.parts {
		part := &v.parts[i]
		m, err := layout.ReadMeta(v.view, part.Partition)
		if err != nil {
			return nil, err
		}
		if m.Restore.Loading {
			return nil, worker.ErrRestoring
		}
		o := viewedPartition{
			Partition: part.Partition, Revision: m.Revision, Restore: m.Restore.ID, Suspension: m.Suspension, Successor: m.Switchover.Successor,
			Position: backupfile.PartitionPosition{Applied: m.Applied, AppliedClock: m.Clock, Clock: part.Clock},
		}
		o.Keys, o.Bytes = m.Live()
		if len(m.Timelines) > 0 {
			o.Timelines = layout.AppendTimelines(nil, m.Timelines)
		}
		if part.Decided != m.Applied { // opening a partition takes several scans, which most of them can do without
			if o.InDoubt, err = consistentcut.InDoubt(v.view, part.Partition); err != nil {
				return nil, err
			}
		}
		part.meta, out[i] = m, o
	}
	return json.Marshal(out)
}

func (v *backupView) status(txns []participantTxn) ([]byte, error) {
	out := make([]command.TxnStatus, len(txns))
	for i, t := range txns {
		var err error
		if out[i], err = storage.ReadTxn(v.view, t.Partition, t.Txn); err != nil {
			return nil, err
		}
	}
	return json.Marshal(out)
}

// Open returns how many views this node keeps for backups.
func (b *Views) Open() int { return b.open.Len() }
