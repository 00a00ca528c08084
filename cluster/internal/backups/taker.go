package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/backup"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/internal/keys"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/transport"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	cutTime       = 5 * time.Second        // of attempts to open the views
	cutPause      = 20 * time.Millisecond  // between two attempts, up to three times that
	settleTime    = 20 * time.Second       // until the live cluster has decided the transactions in doubt
	maxRest       = 20 * time.Millisecond  // after a block was read
	answerPause   = 200 * time.Millisecond // a node that does not answer for so long leads nothing that another one does not lead
	reconnectTime = 15 * time.Second       // for which a step is repeated while its node is out of reach; well below maxViewIdle
)

// Taker takes backups of the whole cluster.
type Taker struct {
	cfg     Config
	ask     func(ctx context.Context, to ring.NodeID, r Request) ([]byte, error)
	running atomic.Int64
}

// NewTaker returns the Taker of a node. ask has a node execute a step: it is Views.Ask.
func NewTaker(cfg Config, ask func(ctx context.Context, to ring.NodeID, r Request) ([]byte, error)) *Taker {
	return &Taker{cfg: cfg, ask: ask}
}

// taken is a backup whose views are open.
type taken struct {
	*Taker
	id      uint64
	shares  map[ring.NodeID][]worker.Led
	nodeOf  map[ring.PartitionID]ring.NodeID
	viewed  map[ring.PartitionID]viewedPartition
	settled map[ring.PartitionID][]backup.Settled
}

// backupError turns an error of a step, which may have been executed on another node, into one for the caller. No step has an effect on
// clients, so that a backup can be repeated after any error.
func backupError(err error) error {
	switch {
	case errors.Is(err, router.ErrMalformed):
		return fmt.Errorf("%w: %w", keys.ErrUpgradePending, err)
	case errors.Is(err, router.ErrUnavailable):
		return err
	}
	return router.ReadError(err)
}

// Write writes a backup of the keys with a prefix. Everything is as of one moment between the call and the first byte. start is
// called before that byte. Errors before it: ErrNotMember, ErrUnavailable, ErrOverloaded, ErrDiskFull, ErrUpgradePending,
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
	t, err := b.cut(ctx, s)
	if err != nil {
		return backupError(err)
	}
	defer t.close()
	if b.cfg.Executor.ClientsWait() { // describe checks every view, but not on nodes of older builds
		return worker.ErrRestoring
	}
	switch err := t.settle(ctx); {
	case errors.Is(err, worker.ErrRestoring):
		return worker.ErrRestoring
	case err != nil:
		return fmt.Errorf("settle open transactions: %w", backupError(err))
	}
	h := backupfile.Header{ID: t.id, Cluster: s.ClusterID, Created: time.Now().UTC().Truncate(time.Second), Prefix: prefix}
	var highest command.Version
	for _, v := range t.viewed {
		highest = max(highest, v.Revision)
		if len(prefix) == 0 {
			h.Keys, h.Bytes = h.Keys+v.Keys, h.Bytes+v.Bytes
		}
	}
	var tokens []backupfile.Token
	if len(prefix) == 0 {
		if tokens, err = b.tokens(ctx); err != nil {
			return fmt.Errorf("read access tokens: %w", backupError(err))
		}
	}
	w, err := backupfile.NewWriter(start(), h)
	if err != nil {
		return err
	}
	if err := t.copy(ctx, prefix, w); err != nil {
		w.Fail(err)
		return err
	}
	return w.Close(uint64(highest), tokens)
}

// cut opens the views of one moment.
func (b *Taker) cut(ctx context.Context, s *meta.State) (*taken, error) {
	limit, cancel := context.WithTimeout(ctx, cutTime)
	defer cancel()
	for {
		t := &taken{Taker: b, id: rand.Uint64() | 1}
		err := t.tryCut(limit, s)
		if err == nil {
			return t, nil
		}
		t.close()
		if errors.Is(err, router.ErrMalformed) {
			return nil, err
		}
		if !routine.Sleep(limit, cutPause+rand.N(2*cutPause)) {
			return nil, fmt.Errorf("%w: no moment found at which all partitions have a leader: %w", router.ErrUnavailable, err)
		}
	}
}

func (t *taken) tryCut(ctx context.Context, s *meta.State) error {
	cut := backup.NewCut(s.Partitions)
	type held struct {
		node ring.NodeID
		led  []worker.Led
		err  error
	}
	answers := make(chan held, len(s.Nodes))
	asked := 0
	holdCtx, cancel := context.WithTimeout(ctx, answerPause)
	defer cancel()
	for _, m := range s.Present() {
		asked++
		t.cfg.Go(func() {
			led, err := askBackup[[]worker.Led](holdCtx, t.ask, m.ID, Request{ID: t.id, Step: stepHold})
			answers <- held{m.ID, led, err}
		})
	}
	var last error
	for t.shares == nil {
		if asked == 0 {
			missing, _ := cut.Missing()
			return errors.Join(fmt.Errorf("partition %d has no leader", missing), last)
		}
		a := <-answers
		asked--
		t.shares = cut.Held(a.node, a.led)
		if a.err != nil {
			last = fmt.Errorf("node %d: %w", a.node, a.err)
		}
		if errors.Is(a.err, router.ErrMalformed) {
			return last // an older build
		}
	}
	t.nodeOf = make(map[ring.PartitionID]ring.NodeID)
	viewCtx, cancelViews := context.WithTimeout(ctx, holdLimit)
	defer cancelViews()
	g, viewCtx := errgroup.WithContext(viewCtx)
	for node, led := range t.shares {
		for _, l := range led {
			t.nodeOf[l.Partition] = node
		}
		g.Go(func() error {
			_, err := t.ask(viewCtx, node, Request{ID: t.id, Step: stepView, Led: slices.Clone(led)})
			return err
		})
	}
	return g.Wait()
}

// askView has a node execute a step that reads its view. The view outlasts a connection, so the step is repeated after a broken one.
func (t *taken) askView(ctx context.Context, to ring.NodeID, r Request) ([]byte, error) {
	answer, err := t.ask(ctx, to, r)
	for until := time.Now().Add(reconnectTime); t.mayRepeat(err) && time.Now().Before(until) && routine.Sleep(ctx, router.MaxPause); {
		answer, err = t.ask(ctx, to, r)
	}
	return answer, err
}

// mayRepeat reports whether another attempt may succeed. An older build would answer a repeated read without checking its keys.
func (t *taken) mayRepeat(err error) bool {
	lost := errors.Is(err, transport.ErrConnLost) && t.cfg.Level() >= feature.RepeatedBlocks
	return lost || errors.Is(err, transport.ErrUnreachable) || errors.Is(err, transport.ErrOverloaded) || errors.Is(err, router.ErrOverloaded)
}

func askBackup[T any](ctx context.Context, ask func(context.Context, ring.NodeID, Request) ([]byte, error), to ring.NodeID, r Request) (v T, err error) {
	answer, err := ask(ctx, to, r)
	if err != nil {
		return v, err
	}
	return router.DecodeJSON[T](answer)
}

// close closes the views. Nodes that do not hear it close theirs later.
func (t *taken) close() {
	for _, m := range t.cfg.Router.State().Present() {
		t.cfg.Go(func() {
			ctx, cancel := context.WithTimeout(t.cfg.Context, answerPause)
			defer cancel()
			_, _ = t.ask(ctx, m.ID, Request{ID: t.id, Step: stepClose})
		})
	}
}

// settle finds out which transactions in doubt belong to the backup.
func (t *taken) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	t.viewed, t.settled = make(map[ring.PartitionID]viewedPartition), make(map[ring.PartitionID][]backup.Settled)
	decisions := make(map[command.TxnID]command.Decision)
	for node := range t.shares {
		viewed, err := askBackup[[]viewedPartition](ctx, t.askView, node, Request{ID: t.id, Step: stepInDoubt})
		if err != nil {
			return err
		}
		for _, v := range viewed {
			t.viewed[v.Partition] = v
		}
	}
	for p, v := range t.viewed {
		for _, txn := range v.InDoubt {
			d, known := decisions[txn.ID]
			if !known {
				var err error
				if d, err = t.decision(ctx, txn); err != nil {
					return fmt.Errorf("transaction %v: %w", txn.ID, err)
				}
				decisions[txn.ID] = d
			}
			if d.Commits() {
				t.settled[p] = append(t.settled[p], backup.Settled{ID: txn.ID, Attempt: txn.Attempt, Primary: txn.Primary, Decision: d})
			}
		}
	}
	return nil
}

func (t *taken) decision(ctx context.Context, txn *command.InDoubtTxn) (command.Decision, error) {
	var statuses []command.TxnStatus
	for _, p := range txn.Participants {
		st, err := askBackup[[]command.TxnStatus](ctx, t.askView, t.nodeOf[p], Request{
			ID: t.id, Step: stepStatus, Txns: []participantTxn{{p, txn.ID}},
		})
		if err != nil {
			return 0, err
		}
		statuses = append(statuses, st...)
	}
	fate, decision := backup.Settle(txn.Attempt, statuses)
	for fate == backup.AsLive {
		live, err := t.cfg.Txns.State(ctx, txn.Primary, txn.ID)
		if err != nil || live.Decision != command.Undecided {
			return live.Decision, err
		}
		if !routine.Sleep(ctx, router.MaxPause/4) {
			return 0, fmt.Errorf("%w: it is not decided yet", router.ErrUnavailable)
		}
	}
	return decision, nil
}

// copier passes the records of all views to a backup.
type copier struct {
	*taken
	prefix  []byte
	reading chan struct{} // holds a token while a node reads a block, and for a pause after it
	blocks  chan *backupfile.Records
}

// copy writes the records of all views.
func (t *taken) copy(ctx context.Context, prefix []byte, w *backupfile.Writer) error {
	c := copier{taken: t, prefix: prefix, reading: make(chan struct{}, 1), blocks: make(chan *backupfile.Records)}
	g, ctx := errgroup.WithContext(ctx)
	var readers sync.WaitGroup
	for node, led := range t.shares {
		readers.Add(1)
		g.Go(func() error {
			defer readers.Done()
			for _, l := range led {
				if err := c.copyPartition(ctx, node, l.Partition); err != nil {
					return fmt.Errorf("read partition %d from node %d: %w", l.Partition, node, err)
				}
			}
			return nil
		})
	}
	g.Go(func() error {
		readers.Wait()
		close(c.blocks)
		return nil
	})
	g.Go(func() error {
		for r := range c.blocks {
			if err := w.Write(r); err != nil {
				return err
			}
		}
		return nil
	})
	return g.Wait()
}

func (c *copier) copyPartition(ctx context.Context, node ring.NodeID, p ring.PartitionID) error {
	from := backupPosition{Partition: p, Key: c.prefix, End: storage.PastFolder(c.prefix, false)}
	for {
		next, err := c.copyBlock(ctx, node, from)
		switch {
		case err != nil:
			return err
		case from.Responses && next != nil:
			from.Hash = next
		case next != nil:
			from.Key = next
		case from.Responses || len(c.prefix) > 0:
			return nil
		default:
			from.Responses = true
		}
	}
}

// copyBlock has a node read and compress a block. One node does so at a time, and all rest for longer than it took: so processors and
// disks are free for clients most of the time, and a backup gives way when they are busy.
func (c *copier) copyBlock(ctx context.Context, node ring.NodeID, from backupPosition) (next []byte, err error) {
	c.reading <- struct{}{}
	defer func() { <-c.reading }()
	began := time.Now()
	answer, err := c.askView(ctx, node, Request{ID: c.id, Step: stepRead, From: from, Settled: c.settled[from.Partition]})
	if err != nil {
		return nil, err
	}
	block, err := decodeBackupBlock(answer)
	if err != nil || len(block.Compressed) == 0 {
		return block.next, err
	}
	rested := time.Now().Add(min(time.Since(began)*3/2, maxRest))
	select {
	case c.blocks <- &block.Records:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	routine.Sleep(ctx, time.Until(rested))
	return block.next, context.Cause(ctx)
}

// tokens returns all access tokens.
func (b *Taker) tokens(ctx context.Context) ([]backupfile.Token, error) {
	items, err := b.cfg.Tokens.AtLeader(ctx)
	var tokens []backupfile.Token
	for _, it := range items {
		tokens = append(tokens, backupfile.Token{
			Hash: strings.TrimPrefix(string(it.Key), meta.TokenPrefix), Rights: json.RawMessage(it.Value), TTL: it.TTL.Milliseconds(),
		})
	}
	return tokens, err
}
