package sim

import (
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/check/register"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// suspender suspends the cluster, takes a restore point with the ID, and resumes the cluster, again and again until the faults end.
type suspender struct {
	w *world
	// epoch is the highest one that was sent to a partition, and confirmed the highest one that all have logged. They are equal, or epoch
	// is one ahead. Odd epochs suspend.
	epoch, confirmed uint64
	confirmedAt      time.Duration
	slowUntil        time.Duration // see delayReply
	busy             bool          // from the start of a suspension until all partitions have taken a write after its end

	writes []ackedWrite   // since the start of the run
	points []restorePoint // that have the ID of the current suspension
}

// allSuspended reports whether all partitions have logged a suspension, and no resume has begun.
func (s *suspender) allSuspended() bool { return s.epoch%2 == 1 && s.epoch == s.confirmed }

// slowLead is how long before and after the start of a suspension replies are delayed.
const slowLead = 300 * time.Millisecond

func (s *suspender) suspendLater() {
	s.busy = false
	s.w.after(s.w.randomDuration(100*time.Millisecond, time.Second), func() {
		if !s.w.faultsEnded {
			s.busy, s.slowUntil = true, s.w.now+2*slowLead
			s.w.after(slowLead, func() { s.raiseEpoch(s.suspended) })
		}
	})
}

// delayReply passes the reply of a participant to its coordinator. Around the start of a suspension it delays some successful ones.
// Otherwise hardly any transaction would vote before a suspension, and be acknowledged after its restore point.
func (s *suspender) delayReply(r *request, rep reply, deliver func(reply)) {
	w := s.w
	if w.now >= s.slowUntil || rep.result.Txn == nil || !w.chance(delayRates[rep.result.Txn.Kind]) {
		deliver(rep)
		return
	}
	r.mayHaveEffect = true // for a coordinator that stops waiting meanwhile
	w.after(s.slowUntil-w.now+w.randomDuration(0, time.Second), func() { deliver(rep) })
}

// delayRates lets most votes pass, so that transactions reach their last agents and their second rounds.
var delayRates = map[command.ReplyKind]float64{command.ReplyYes: 0.15, command.ReplyAccepted: 1, command.ReplyCommitted: 1}

// raiseEpoch brings all partitions to the next epoch. Whole transactions fit between an early partition and a late one.
func (s *suspender) raiseEpoch(then func()) {
	s.epoch++
	s.w.traceEvent("suspension epoch", s.epoch, 0)
	s.eachPartition(func(p ring.PartitionID, done func()) {
		s.w.after(s.w.randomDuration(0, 100*time.Millisecond), func() { s.send(p, s.epoch, done) })
	}, func() {
		s.confirmed, s.confirmedAt = s.epoch, s.w.now
		s.sendLateCopy()
		then()
	})
}

// eachPartition starts work for all partitions, and calls then when all of it is done.
func (s *suspender) eachPartition(work func(p ring.PartitionID, done func()), then func()) {
	waiting := s.w.cfg.Partitions
	for p := range ring.PartitionID(waiting) {
		work(p, func() {
			waiting--
			if waiting == 0 {
				then()
			}
		})
	}
}

// send retries an epoch through random nodes until the partition has logged it.
func (s *suspender) send(p ring.PartitionID, epoch uint64, then func()) {
	w := s.w
	retry := func() { w.after(w.randomDuration(0, requestTimeout), func() { s.send(p, epoch, then) }) }
	gateway := w.randomNode()
	if gateway == nil {
		retry()
		return
	}
	cmd := command.Append(nil, &command.Command{Kind: command.KindSuspend, Level: feature.Suspension, Epoch: epoch})
	w.send(gateway, &request{kind: txnCommand, group: p, data: cmd, done: func(rep reply) {
		switch {
		case rep.outcome != answered:
			retry()
		case rep.result.Status != command.StatusEpoch || uint64(rep.result.Version) < epoch:
			w.violate("partition %d answers epoch %d with %v and epoch %d", p, epoch, rep.result.Status, rep.result.Version)
		default:
			then()
		}
	}})
}

// sendLateCopy sends the previous epoch to one partition. It says the opposite of the current one, and must have no effect.
func (s *suspender) sendLateCopy() {
	if s.epoch > 1 {
		s.send(ring.PartitionID(s.w.rng.IntN(s.w.cfg.Partitions)), s.epoch-1, func() { s.w.stats.Suspensions.LateEpochs++ })
	}
}

// suspended runs when all partitions are suspended. It counts what happens until the resume begins.
func (s *suspender) suspended() {
	w := s.w
	before := w.stats
	expired := make(map[*worker.Worker]uint64)
	for _, n := range w.runningNodes() {
		expired[n.worker] = n.worker.Expired()
	}
	s.awaitPoint(func() {
		stats := &w.stats.Suspensions
		stats.Installs += w.stats.Installs - before.Installs
		stats.ReplicasRemoved += w.stats.ReplicasRemoved - before.ReplicasRemoved
		for _, n := range w.runningNodes() {
			stats.Expired += int(n.worker.Expired() - expired[n.worker])
		}
		s.checkPoints()
		s.raiseEpoch(s.resumed)
	})
}

// awaitPoint takes backups until one has the ID. Then it waits a while, so that transactions in doubt can end and answer their clients.
func (s *suspender) awaitPoint(then func()) {
	w := s.w
	if len(s.points) > 0 {
		w.after(w.randomDuration(0, time.Second), then)
		return
	}
	w.backup(func() {
		w.after(w.randomDuration(10*time.Millisecond, 100*time.Millisecond), func() { s.awaitPoint(then) })
	})
}

// resumed runs when all partitions have resumed. Each must take a write before the next suspension.
func (s *suspender) resumed() {
	s.eachPartition(s.write, func() {
		s.w.stats.Suspensions.Resumed++
		s.suspendLater()
	})
}

// write puts new keys into a partition until one is acknowledged.
func (s *suspender) write(p ring.PartitionID, then func()) {
	w := s.w
	c := &client{w: w, id: operators, seen: make(map[string]command.Version)}
	c.execute(w.randomNode(), p, w.newKey(p), register.Request{Kind: register.Put, Value: w.history.newValue(w)}, func(rep reply) {
		if rep.outcome == answered {
			then()
			return
		}
		w.after(w.randomDuration(0, requestTimeout), func() { s.write(p, then) })
	})
}
