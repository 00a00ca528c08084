//go:build unix

package wholetest

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
	"github.com/ringkv/ringkv/internal/routine"
)

const followerHost = groupHost + 2

// standbySite is a second cluster of a random run, which follows the workload's archive. It has an oracle of its own.
type standbySite struct {
	*world
	archive      *siteArchive
	follower     *timedFollower
	stopFollower func()
}

// timedFollower is a follower's client that knows the newest restore point that it has sent. The standby cannot have a newer one.
type timedFollower struct {
	*client.Client
	newest atomic.Int64 // in milliseconds since 1970
}

func (f *timedFollower) LoadStandby(ctx context.Context, step api.StandbyStep, body io.Reader) (api.Standby, error) {
	f.newest.Store(max(f.newest.Load(), step.To.Time.UnixMilli()))
	return f.Client.LoadStandby(ctx, step, body)
}

func (f *timedFollower) age() time.Duration { return time.Since(time.UnixMilli(f.newest.Load())) }

// useStandby starts the standby. If that runs, it restarts the follower, or cuts the power of one of the standby's nodes for a while.
func (w *world) useStandby() bool {
	s := w.standby
	switch {
	case s == nil:
		return w.startStandby()
	case w.rng.IntN(2) == 0:
		w.event("restart the follower of the standby")
		s.stopFollower()
		s.startFollower()
	default:
		s.powerLoss()
		w.pass(between(w.rng, 0, 10*time.Second))
		for _, n := range s.filter((*node).down) {
			s.start(n)
		}
	}
	return true
}

func (w *world) startStandby() bool {
	dir, err := target.Parse(w.archiveDir(), nil)
	w.must(err)
	a := &siteArchive{source: w, target: dir}
	if _, err := a.latest(); err != nil {
		return false
	}
	nodes, partitions := pick(w.rng, 1, 1, 3), pick(w.rng, 1, 4, w.shape.partitions)
	w.event("start a standby with %d nodes and %d partitions", nodes, partitions)
	s := &standbySite{world: w.newSite(1, nodes, partitions), archive: a}
	s.follower = &timedFollower{Client: s.clientOfAll(w.net.Host(clientIP(followerHost)))}
	s.startFollower()
	if err := w.await(s.checkLoaded); err != nil {
		w.fail("the first load of the standby: %v", err)
	}
	w.standby, s.source = s, w
	s.startVacuumer(w.vacuumer.Load())
	s.startOracle(false).requireLag("the standby", s.follower.age, "standby_behind")
	return true
}

func (s *standbySite) checkLoaded() error {
	state, err := s.nodes[0].admin.StandbyProgress(s.within(patience))
	if err == nil && state.Applied == nil {
		return errors.New("it has no restore point")
	}
	return err
}

func (s *standbySite) startFollower() {
	cfg := s.archive.config(s.world, s.follower)
	s.stopFollower = routine.Start(s.t.Context(), func(ctx context.Context) {
		if err := archive.RunStandby(ctx, cfg, maxLag); err != nil {
			s.fail("the follower has ended: %v", err)
		}
	})
}

// takeOver promotes the standby beside its follower. It must then equal the archive's last restore point. The archiver must have ended.
func (s *standbySite) takeOver() {
	s.stopOracle()
	s.stopVacuumer()
	s.mendNetwork()
	promoted, err := archive.Promote(s.within(5*time.Minute), s.archive.config(s.world, s.operator()), archive.PromoteOptions{})
	if err != nil {
		s.fail("promote the standby: %v", err)
		return
	}
	s.event("promoted: %+v", promoted)
	s.equalsExtract(s.archive)
	s.compareIndexesAt(s.nodes[0])
	s.add(countPromoted, 1)
}

const countPromoted = "promoted standbys that equal their archives"

func (s *standbySite) end() {
	s.stopOracle()
	s.stopVacuumer()
	s.stopFollower()
	s.world.end()
}
