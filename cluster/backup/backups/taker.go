package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/consistentcut"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

// reconnectTime is for how long a step is repeated while its node is out of reach. It is well below maxViewIdle.
const reconnectTime = 15 * time.Second

// Taker takes backups of the whole cluster.
type Taker struct {
	cfg  Config
	ask  func(ctx context.Context, to ring.NodeID, r Request) ([]byte, error)
	pace *pace

	running, runningChanges atomic.Int64 // apart, because changes go on while a full backup streams
}

// NewTaker returns the Taker of the node that has these Views. ask has a node execute a step: it is Views.Ask.
func NewTaker(cfg Config, views *Views, ask func(ctx context.Context, to ring.NodeID, r Request) ([]byte, error)) *Taker {
	return &Taker{cfg: cfg, ask: ask, pace: &views.pace}
}

// taken is a backup whose views are open.
type taken struct {
	*Taker
	id       uint64
	state    *meta.State
	shares   map[ring.NodeID][]worker.Led
	viewed   []viewedPartition // by partition
	settled  map[ring.PartitionID][]consistentcut.Settled
	lineages []backupfile.Lineage // by partition; nil for a prefix, and below feature.Timelines
	held     time.Duration        // of a paced cut: how long it may have held a node
	changes  bool                 // only changes are read
}

// backupError turns an error of a step, which may have been executed on another node, into one for the caller. No step has an effect on
// clients, so that a backup can be repeated after any error.
func backupError(err error) error {
	if errors.Is(err, router.ErrUnavailable) {
		return err
	}
	return router.ReadError(err)
}

// Write writes a backup of the keys with a prefix. Everything is as of one moment between the call and the first byte. start is
// called before that byte. Errors before it: ErrNotMember, ErrUnavailable, ErrOverloaded, ErrDiskFull,
// ErrRestoring, engine.ErrCorrupt.
func (b *Taker) Write(ctx context.Context, prefix []byte, start func() io.Writer) error {
	s := b.cfg.Router.State()
	if s == nil {
		return router.ErrNotMember
	}
	defer b.running.Add(-1)
	if err := tooMany(b.running.Add(1), b.cfg.Memory.Backups, "backups"); err != nil {
		return err
	}
	t, err := b.settledCut(ctx, s, prefix)
	until := time.Now().Add(b.cfg.cutTime())
	for errors.Is(err, errNoTimeline) && time.Now().Before(until) {
		if !routine.Sleep(ctx, router.MaxPause) {
			break
		}
		t, err = b.settledCut(ctx, s, prefix)
	}
	if err != nil {
		return err
	}
	defer t.close()
	sum, err := t.plan(ctx, prefix, nil)
	if err != nil {
		return err
	}
	h := t.header()
	var tokens []backupfile.Token
	if len(prefix) > 0 {
		h.Prefix, h.Position, h.Number = prefix, nil, 0
	} else {
		h.Keys, h.Bytes = sum.Keys, sum.Bytes
		if tokens, err = b.tokens(ctx); err != nil {
			return err
		}
		if err := b.addIndexes(ctx, &h); err != nil {
			return err
		}
	}
	out := start()
	w, err := backupfile.NewWriter(out, h)
	if err != nil {
		return err
	}
	if err := t.stream(ctx, prefix, out, w); err != nil {
		return err
	}
	return w.Close(uint64(sum.Highest), tokens)
}

// settledCut opens the views of a full backup. Only one without a prefix has a position, and so needs lineages.
func (b *Taker) settledCut(ctx context.Context, s *meta.State, prefix []byte) (*taken, error) {
	t, err := b.cut(ctx, s)
	if err != nil {
		return nil, backupError(err)
	}
	err = t.settle(ctx)
	if err == nil && len(prefix) == 0 {
		err = t.traceLineages(ctx)
	}
	if err != nil {
		t.close()
		return nil, err
	}
	return t, nil
}

func (t *taken) header() backupfile.Header {
	h := backupfile.Header{ID: t.id, Cluster: t.state.ClusterID, Created: time.Now().UTC().Truncate(time.Second)}
	h.Level = backupfile.HeaderLevel(t.cfg.Level())
	h.Suspension = t.suspension()
	h.Successor = t.viewed[decider].Successor
	h.SetPosition(t.position())
	return h
}

// position is that of the views before settling (A1).
func (t *taken) position() *backupfile.Position {
	p := &backupfile.Position{Cluster: t.state.ClusterID, Restore: t.viewed[decider].Restore, Lineages: t.lineages}
	for i := range t.viewed {
		p.Partitions = append(p.Partitions, t.viewed[i].Position)
	}
	return p
}

// Flusher is a writer of a backup that buffers, as a connection does and a file does not. Flush sends what was written.
type Flusher interface{ Flush() error }

// stream sends the header, which w has written to out, and then the records. An archiver takes the time of a file from the header's
// arrival (A6).
func (t *taken) stream(ctx context.Context, prefix []byte, out io.Writer, w *backupfile.Writer) error {
	if f, ok := out.(Flusher); ok {
		if err := f.Flush(); err != nil {
			return err
		}
	}
	err := t.copy(ctx, prefix, w)
	if err != nil {
		w.Fail(err)
	}
	return err
}

// askView has a node execute a step that reads its view. The view outlasts a connection, so the step is repeated after a broken one.
func (t *taken) askView(ctx context.Context, to ring.NodeID, r Request) ([]byte, error) {
	answer, err := t.ask(ctx, to, r)
	for until := time.Now().Add(reconnectTime); mayRepeat(err) && time.Now().Before(until) && routine.Sleep(ctx, router.MaxPause); {
		answer, err = t.ask(ctx, to, r)
	}
	return answer, err
}

// mayRepeat reports whether another attempt may succeed.
func mayRepeat(err error) bool {
	return errors.Is(err, transport.ErrConnLost) || errors.Is(err, transport.ErrUnreachable) ||
		errors.Is(err, transport.ErrOverloaded) || errors.Is(err, router.ErrOverloaded)
}

func askBackup[T any](ctx context.Context, ask func(context.Context, ring.NodeID, Request) ([]byte, error), to ring.NodeID, r Request) (v T, err error) {
	answer, err := ask(ctx, to, r)
	if err != nil {
		return v, err
	}
	return router.DecodeJSON[T](answer)
}

// tokens returns all access tokens.
func (b *Taker) tokens(ctx context.Context) ([]backupfile.Token, error) {
	items, err := b.cfg.Tokens.AtLeader(ctx)
	if err != nil {
		return nil, fmt.Errorf("read access tokens: %w", backupError(err))
	}
	var tokens []backupfile.Token
	for _, it := range items {
		tokens = append(tokens, backupfile.Token{
			Hash: strings.TrimPrefix(string(it.Key), meta.TokenPrefix), Rights: json.RawMessage(it.Value), TTL: it.TTL.Milliseconds(),
		})
	}
	return tokens, nil
}
