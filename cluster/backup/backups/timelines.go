package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

// This file gives the position of a cut its lineages, by which an archive tells a restart from a rollback (A7).

// errNoTimeline is returned if a partition has not logged the timeline of a view. Another cut may succeed.
var errNoTimeline = fmt.Errorf("%w: a partition has changed its leader, or takes no log entry", router.ErrUnavailable)

// traceLineages sets lineages, unless the cluster is below feature.Timelines. It begins a timeline in each partition whose term has none.
// So only the first cut after an election logs anything.
func (t *taken) traceLineages(ctx context.Context) error {
	// This node may learn of the level later than the node that has coordinated the last cut.
	hasTimelines := func(v viewedPartition) bool { return len(v.Timelines) > 0 }
	if t.cfg.Level() < feature.Timelines && !slices.ContainsFunc(t.viewed, hasTimelines) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	t.lineages = make([]backupfile.Lineage, len(t.viewed))
	return t.eachNode(ctx, t.traceAtNode)
}

// traceAtNode sets the lineages of the partitions that one node has viewed.
func (t *taken) traceAtNode(ctx context.Context, node ring.NodeID, led []worker.Led) error {
	var lacking []worker.Led
	for _, l := range led {
		lineage, complete, err := t.viewed[l.Partition].lineage()
		if err != nil {
			return fmt.Errorf("timelines of partition %d from node %d: %w", l.Partition, node, err)
		}
		t.lineages[l.Partition] = lineage
		if complete {
			continue
		}
		if t.cfg.DisksFull(l.Partition) { // the entry would not commit, and each attempt would add another to the leader's log
			return fmt.Errorf("%w: partition %d cannot log the timeline of the backup; free space on its nodes", diskspace.ErrFull, l.Partition)
		}
		lacking = append(lacking, l)
	}
	if len(lacking) == 0 {
		return nil
	}
	ids, err := askBackup[[]uint32](ctx, t.askView, node, Request{ID: t.id, Step: stepTimeline, Led: lacking})
	if err == nil && len(ids) != len(lacking) {
		err = router.ErrMalformed
	}
	if err != nil {
		return fmt.Errorf("%w: node %d: %v", errNoTimeline, node, err) // %v: the outcome of the entry is not that of the backup
	}
	for i, l := range lacking {
		lineage := &t.lineages[l.Partition]
		lineage.Timelines = append(lineage.Timelines, backupfile.Timeline{ID: ids[i], End: t.viewed[l.Partition].Position.Applied})
	}
	return nil
}

// lineage returns all that the view remembers. complete is false if the view's own term has no timeline yet.
func (v *viewedPartition) lineage() (l backupfile.Lineage, complete bool, err error) {
	if len(v.Timelines) == 0 {
		return l, false, nil
	}
	d := codec.NewDecoder(v.Timelines)
	timelines := layout.DecodeTimelines(&d)
	for _, t := range timelines {
		complete = t.End == 0
		if complete {
			t.End = v.Position.Applied
		}
		l.Timelines = append(l.Timelines, backupfile.Timeline{ID: t.ID, End: t.End})
	}
	if len(timelines) == layout.MaxTimelines { // an index up to the end of the first one may be of a timeline that was dropped
		l.From = timelines[0].End + 1
	}
	return l, complete, d.Finish()
}

// trimLineages keeps what a file of changes needs. It returns ErrTooOld if a lineage does not reach back to since, because nobody could
// then tell whether the changes apply.
func (t *taken) trimLineages(since *backupfile.Position) error {
	for p := range t.lineages {
		l := &t.lineages[p]
		from := since.Partitions[p].Applied
		if from < l.From {
			return fmt.Errorf("%w: partition %d has had too many leaders since then; take a full backup", backupfile.ErrTooOld, p)
		}
		l.From = from
		l.Timelines = slices.DeleteFunc(l.Timelines, func(t backupfile.Timeline) bool { return t.End < from })
	}
	return nil
}

// beginTimelines executes stepTimeline. It may be repeated, because a term keeps its first ID.
//
// The entry follows the view, so it must be of the view's term. Then no rollback lies between them, and every later cut finds the ID.
func (b *Views) beginTimelines(ctx context.Context, cut uint64, led []worker.Led) ([]byte, error) {
	ids := make([]uint32, len(led))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxSteps)
	for i, l := range led {
		g.Go(func() error {
			cmd := command.Command{Kind: command.KindTimeline, Level: feature.Timelines, Timeline: uint32(cut >> 32)}
			res, err := b.cfg.Executor.Apply(ctx, l.Partition, command.Append(nil, &cmd))
			if err == nil && (res.Status != command.StatusTimeline || uint64(res.Version) != l.Term) {
				err = errors.New("the term of the view has ended")
			}
			ids[i] = res.Count
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return json.Marshal(ids)
}
