package service

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// sentWatermark is what a group knows of the current incarnation.
type sentWatermark struct {
	highestSeq uint64 // of the commands sent to the group, so it may have records up to this one
	applied    uint64 // the watermark that the group has applied
	commands   int    // sent since the last one with a watermark
	recent     bool   // the group applied a watermark since the last tick
	asked      int    // the tick at which it last got a watermark without a command
}

// watermarkEvery is how many commands are sent to a group for one that carries the watermark. Each new watermark is a write on
// every replica: sent with every command, they were a quarter of all writes of transactions. With 16, a watermark frees about 8
// records, which is what a group removes with one entry.
const watermarkEvery = 16

// maxLoneWatermarks is how many groups get a watermark without a command at one tick; they take turns. Each is a log entry. With many
// partitions most groups get too few commands to carry one, and these entries would grow with their number.
const maxLoneWatermarks = 64

// watermarkFor returns the watermark that a command about t carries to a group (R9). 0 means none: t was not started by this
// process, or the group got a watermark recently.
func (s *Service) watermarkFor(t command.TxnID, to ring.PartitionID) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	tracker := s.trackerOf(t)
	if tracker == nil || t.Seq == 0 { // Close and Forget name an incarnation, not a transaction
		return 0
	}
	if tracker != s.tracker {
		return tracker.Watermark()
	}
	w := s.sentTo(to)
	w.highestSeq = max(w.highestSeq, t.Seq)
	if w.commands++; w.commands < watermarkEvery {
		return 0
	}
	w.commands = 0
	return tracker.Watermark()
}

// trackerOf returns the tracker of t's incarnation, or nil if t was not started by this process. The caller holds mu.
func (s *Service) trackerOf(t command.TxnID) *txn.WatermarkTracker {
	if s.tracker == nil || t.Node != s.identity.Node {
		return nil
	}
	if t.Incarnation == s.tracker.Incarnation() {
		return s.tracker
	}
	for _, tracker := range s.old {
		if tracker.Incarnation() == t.Incarnation {
			return tracker
		}
	}
	return nil
}

// sentTo returns the entry of a group. The caller holds mu.
func (s *Service) sentTo(p ring.PartitionID) *sentWatermark {
	w := s.sent[p]
	if w == nil {
		w = &sentWatermark{}
		s.sent[p] = w
	}
	return w
}

// watermarkApplied is called when a group has replied to a command about t that carried this watermark, or 0.
func (s *Service) watermarkApplied(t command.TxnID, p ring.PartitionID, watermark uint64) {
	if watermark == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.trackerOf(t) == s.tracker {
		w := s.sentTo(p)
		w.applied, w.recent = max(w.applied, watermark), true
	}
}

// sendWatermarks sends the watermark to groups that get no commands, so that they can remove their last records.
func (s *Service) sendWatermarks(ctx context.Context) {
	for tick := 1; sched.Sleep(ctx, s.sched, watermarkInterval); tick++ {
		s.sendDueWatermarks(tick)
	}
}

func (s *Service) sendDueWatermarks(tick int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tracker == nil || s.ctx.Err() != nil {
		return
	}
	watermark := s.tracker.Watermark()
	t := command.TxnID{Node: s.identity.Node, Incarnation: s.identity.Incarnation}
	var due []ring.PartitionID
	for p, w := range s.sent {
		if !w.recent && w.applied < watermark && w.applied <= w.highestSeq {
			due = append(due, p)
		}
		w.recent = false
	}
	slices.SortFunc(due, func(a, b ring.PartitionID) int {
		return cmp.Or(cmp.Compare(s.sent[a].asked, s.sent[b].asked), cmp.Compare(a, b))
	})
	for _, p := range due[:min(len(due), maxLoneWatermarks)] {
		s.sent[p].asked = tick
		s.spawnLocked(func(ctx context.Context) { s.sendWatermark(ctx, p, t, watermark) })
	}
}

func (s *Service) sendWatermark(ctx context.Context, p ring.PartitionID, t command.TxnID, watermark uint64) {
	ctx, cancel := sched.WithTimeout(ctx, s.sched, watermarkInterval)
	defer cancel()
	cmd := command.Append(nil, &command.Command{Kind: command.KindWatermark, Txn: &command.Txn{ID: t, Watermark: watermark}})
	if _, err := s.cfg.Groups.Transact(ctx, p, cmd); err != nil {
		return // the next tick tries again
	}
	s.watermarkApplied(t, p, watermark)
}
