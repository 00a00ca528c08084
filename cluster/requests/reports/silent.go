package reports

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// This file makes the reports match the list of groups. Otherwise nobody would notice a group that has never reported: one of 0.9.0, or one
// that a restore or a standby has brought into this cluster.

const (
	lookEvery   = 10 * time.Second // at this node's reports
	matchEvery  = time.Minute
	matchShare  = 50               // a list that reads all keys takes at most a fiftieth of the time
	stepTimeout = 10 * time.Second // for one page or write
)

// Run matches the reports with the list of groups while this node leads the metadata group. It returns when ctx ends.
func (g *Groups) Run(ctx context.Context) {
	var next time.Time
	for routine.Sleep(ctx, lookEvery) {
		reported := g.List() // on every node, since it also counts the reports and notices a suspension
		leads := g.cfg.Router.Leader(ring.MetaPartition) == g.cfg.Router.Self()
		if !leads || time.Now().Before(next) || g.cfg.Level() < feature.ProtectedKeys || g.cfg.Refuses() || g.cfg.Full(ring.MetaPartition) {
			continue
		}
		began := time.Now()
		groups, err := listing.Groups(ctx, g.page)
		next = began.Add(matchEvery)
		if err == nil || errors.As(err, new(*keyformat.DefinitionError)) {
			next = began.Add(max(matchEvery, matchShare*time.Since(began)))
			err = g.match(ctx, groups, reported)
		}
		if err != nil && ctx.Err() == nil { // health reports the outage that causes it
			g.cfg.Logger.Debug("the reports of consumer groups were not matched with their list", "err", err)
		}
	}
}

func (g *Groups) page(ctx context.Context, l listing.List) (listing.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return g.cfg.Lister.List(ctx, l)
}

// match gives each group without a report one that has no workers, and deletes the reports of other groups. It keeps those that still come,
// because the next one would bring them back.
func (g *Groups) match(ctx context.Context, groups []keyformat.Group, reported []Group) error {
	unlisted := make(map[string]Group, len(reported))
	for _, r := range reported {
		unlisted[r.Positions] = r
	}
	for i := range groups {
		positions := groups[i].Positions
		if _, ok := unlisted[positions]; ok {
			delete(unlisted, positions)
		} else if err := pacedWrite(ctx, positions, g.reportSilence); err != nil {
			return err
		}
	}
	for _, r := range reported {
		if unlisted[r.Positions].SilentFor == 0 {
			continue
		}
		if err := pacedWrite(ctx, r.Positions, g.Forget); err != nil && !errors.Is(err, engine.ErrNotFound) {
			return err
		}
	}
	return nil
}

// reportSilence stores the first report of a group, unless a worker has come first.
func (g *Groups) reportSilence(ctx context.Context, positions string) error {
	s := storedGroup{Stamp: NewStamp(0, keyformat.DefaultMaxLag), Positions: []byte(positions)}
	_, err := g.table.Put(ctx, hashOf(positions), s, command.Condition{IfNoneMatchAny: true})
	return err
}

func pacedWrite(ctx context.Context, positions string, write func(ctx context.Context, positions string) error) error {
	routine.Sleep(ctx, writeSpacing)
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return write(ctx, positions)
}
