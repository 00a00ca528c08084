package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/consistentcut"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	settleTime   = 20 * time.Second // until the live cluster has decided the transactions in doubt
	maxStatuses  = 4096             // in one request
	maxLiveReads = 256              // of transactions or their responses, at a time
)

// settle has the nodes describe their views, and finds out which transactions in doubt belong to the backup.
func (t *taken) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	err := t.describe(ctx)
	if err == nil {
		err = t.decide(ctx)
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, worker.ErrRestoring):
		return worker.ErrRestoring
	}
	return fmt.Errorf("settle open transactions: %w", backupError(err))
}

// describe sets viewed.
func (t *taken) describe(ctx context.Context) error {
	t.viewed = make([]viewedPartition, t.state.Partitions)
	return t.eachNode(ctx, func(ctx context.Context, node ring.NodeID, led []worker.Led) error {
		viewed, err := askBackup[[]viewedPartition](ctx, t.askView, node, Request{ID: t.id, Step: stepInDoubt})
		if err != nil {
			return err
		}
		if !slices.EqualFunc(viewed, led, func(v viewedPartition, l worker.Led) bool { return v.Partition == l.Partition }) {
			return fmt.Errorf("node %d has viewed other partitions than it was asked for", node)
		}
		for _, v := range viewed {
			v.node = node
			t.viewed[v.Partition] = v
		}
		return nil
	})
}

// doubt is a transaction that is in doubt in some view.
type doubt struct {
	*command.InDoubtTxn
	statuses []command.TxnStatus // in the views of all its participants
	decision command.Decision
}

// decide sets settled.
func (t *taken) decide(ctx context.Context) error {
	doubts := make(map[command.TxnID]*doubt)
	for _, v := range t.viewed {
		for _, txn := range v.InDoubt {
			if doubts[txn.ID] == nil {
				doubts[txn.ID] = &doubt{InDoubtTxn: txn}
			}
		}
	}
	if err := t.readStatuses(ctx, doubts); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxLiveReads)
	for _, d := range doubts {
		g.Go(func() (err error) {
			if d.decision, err = t.decision(ctx, d); err != nil {
				return fmt.Errorf("transaction %v: %w", d.ID, err)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	t.settled = make(map[ring.PartitionID][]consistentcut.Settled)
	for _, v := range t.viewed {
		for _, txn := range v.InDoubt {
			if d := doubts[txn.ID].decision; d.Commits() {
				settled := consistentcut.Settled{ID: txn.ID, Attempt: txn.Attempt, Primary: txn.Primary, Decision: d}
				t.settled[v.Partition] = append(t.settled[v.Partition], settled)
			}
		}
	}
	return nil
}

// readStatuses asks each node once for what its view says of the transactions.
func (t *taken) readStatuses(ctx context.Context, doubts map[command.TxnID]*doubt) error {
	asked := make(map[ring.NodeID][]participantTxn)
	for _, d := range doubts {
		for _, p := range d.Participants {
			node := t.viewed[p].node
			asked[node] = append(asked[node], participantTxn{p, d.ID})
		}
	}
	var mu sync.Mutex // guards the statuses of doubts
	return t.eachNode(ctx, func(ctx context.Context, node ring.NodeID, _ []worker.Led) error {
		for txns := range slices.Chunk(asked[node], maxStatuses) {
			statuses, err := askBackup[[]command.TxnStatus](ctx, t.askView, node, Request{ID: t.id, Step: stepStatus, Txns: txns})
			if err != nil {
				return err
			}
			if len(statuses) != len(txns) {
				return fmt.Errorf("node %d has sent %d statuses for %d transactions", node, len(statuses), len(txns))
			}
			mu.Lock()
			for i, txn := range txns {
				doubts[txn.Txn].statuses = append(doubts[txn.Txn].statuses, statuses[i])
			}
			mu.Unlock()
		}
		return nil
	})
}

func (t *taken) decision(ctx context.Context, d *doubt) (command.Decision, error) {
	fate, decision := consistentcut.Settle(d.Attempt, d.statuses)
	for wait := firstPoll; fate == consistentcut.AsLive; wait = nextPoll(wait) {
		live, err := t.cfg.Txns.TxnState(ctx, d.Primary, d.ID)
		if err != nil || live.Decision != command.Undecided {
			return live.Decision, err
		}
		if !routine.Sleep(ctx, wait) {
			return 0, fmt.Errorf("%w: it is not decided yet", router.ErrUnavailable)
		}
	}
	return decision, nil
}

// firstPoll and nextPoll are the waits for a running transaction, which usually ends within milliseconds.
const firstPoll = 2 * time.Millisecond

func nextPoll(wait time.Duration) time.Duration { return min(2*wait, router.MaxPause) }
