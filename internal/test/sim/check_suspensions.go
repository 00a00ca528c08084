package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/txn"
)

// ackedWrite is a change of a key that a client knows of.
type ackedWrite struct {
	key     string
	version command.Version
	at      time.Duration // of the acknowledgement
}

// restorePoint is a backup whose views all have the epoch of a suspension.
type restorePoint struct {
	viewedAt time.Duration // when the last view was reported
	versions map[string]command.Version
	removals []command.Version // LastRemoval by partition
}

// readVersions adds the keys of a partition.
func (point *restorePoint) readVersions(r engine.Reader, p ring.PartitionID) error {
	for start := []byte{}; start != nil; {
		items, next, err := storage.Scan(forwardOnly{r}, p, storage.ScanOptions{Start: start, KeysOnly: true})
		if err != nil {
			return err
		}
		for _, it := range items {
			point.versions[string(it.Key)] = it.Version
		}
		start = next
	}
	return nil
}

// forwardOnly lets storage.Scan read a settled view, which the backup closes.
type forwardOnly struct{ engine.Reader }

// ScanReverse implements engine.View.
func (forwardOnly) ScanReverse(_, _ []byte, _ func(key, value []byte) (bool, error)) error {
	return errors.ErrUnsupported
}

// Close implements engine.View.
func (forwardOnly) Close() {}

// recordWrite takes the answer to a plain write.
func (s *suspender) recordWrite(key []byte, res *command.Result) {
	switch res.Status {
	case command.StatusCreated, command.StatusReplaced, command.StatusDeleted:
		s.writes = append(s.writes, ackedWrite{string(key), res.Version, s.w.now})
	}
}

// recordTxn takes the answer to a transaction that a client sent at a given time. f is nil if it ran without a coordinator.
func (s *suspender) recordTxn(f *txnRecord, a *txn.Response, sent time.Duration) {
	if errors.Is(a.Err, txn.ErrSuspended) {
		s.w.stats.Suspensions.RefusedTxns++
		s.checkRefusal(sent)
	}
	if a.Outcome == nil || f == nil {
		return
	}
	for _, r := range a.Outcome.Results {
		if r.Kind != command.OpGet && r.Version != 0 {
			s.writes = append(s.writes, ackedWrite{string(r.Key), r.Version, s.w.now})
		}
	}
	if s.allSuspended() && f.result == resultCommitted {
		s.w.stats.Suspensions.countCommit(a.Outcome.Protocol, f.lastAgent != 0)
	}
}

// checkRefusal fails if a request was sent after all partitions had resumed, and was refused before the next suspension began.
func (s *suspender) checkRefusal(sent time.Duration) {
	if s.epoch%2 == 0 && s.epoch == s.confirmed && sent > s.confirmedAt {
		s.w.violate("a request of %v was refused as suspended, although all partitions had resumed at %v", sent, s.confirmedAt)
	}
}

// recordBackup keeps a settled backup if it has the ID of the current suspension.
func (s *suspender) recordBackup(b *simBackup, readers map[ring.PartitionID]engine.Reader, hasSettled bool) error {
	if s.epoch%2 == 0 {
		return nil
	}
	point := restorePoint{viewedAt: b.viewedAt, versions: make(map[string]command.Version)}
	for p := range ring.PartitionID(s.w.cfg.Partitions) {
		m, err := layout.ReadMeta(readers[p], p)
		if err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
		if m.Suspension != s.epoch {
			s.w.stats.Suspensions.EarlyBackups++
			return nil
		}
		if err := point.readVersions(readers[p], p); err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
		point.removals = append(point.removals, m.LastRemoval)
	}
	s.points = append(s.points, point)
	if hasSettled {
		s.w.stats.Suspensions.SettledPoints++
	}
	return nil
}

// checkPoints runs right before a resume begins. Every restore point with the ID must have each write that was acknowledged by then, or
// a later change of its key. An absent key has the version of its partition's last deletion or expiry.
func (s *suspender) checkPoints() {
	w := s.w
	for _, point := range s.points {
		for _, write := range s.writes {
			version, exists := point.versions[write.key]
			if !exists {
				version = point.removals[w.ring.Partition([]byte(write.key))]
			}
			if version < write.version {
				w.violate("the restore point of suspension %d lacks version %d of %s: acknowledged at %v, viewed at %v with version %d",
					s.epoch, write.version, write.key, write.at, point.viewedAt, version)
			}
			if write.at > point.viewedAt {
				w.stats.Suspensions.LateWrites++
			}
		}
	}
	s.points = nil
}

// SuspensionStats counts what happened around suspensions.
type SuspensionStats struct {
	Resumed         int // suspensions after which every partition has taken a write
	LateEpochs      int // that a partition has logged after the next one
	RefusedRequests int // other than transactions
	RefusedTxns     int
	EarlyBackups    int // that ended during a suspension, but had a view from before it
	SettledPoints   int // restore points with the ID that include a transaction in doubt
	LateWrites      int // that a restore point with the ID has, although they were acknowledged after its views

	// These count only while all partitions are suspended.
	AutoCommits       int // acknowledged, with this protocol
	TwoPhaseCommits   int
	ThreePhaseCommits int
	LastAgentCommits  int
	Expired           int // keys
	Installs          int
	ReplicasRemoved   int
}

func (s *SuspensionStats) countCommit(protocol command.Protocol, lastAgent bool) {
	switch protocol {
	case command.Auto:
		s.AutoCommits++
	case command.TwoPhase:
		s.TwoPhaseCommits++
	case command.ThreePhase:
		s.ThreePhaseCommits++
	}
	if lastAgent {
		s.LastAgentCommits++
	}
}

func (s *SuspensionStats) add(o *SuspensionStats) {
	s.Resumed += o.Resumed
	s.LateEpochs += o.LateEpochs
	s.RefusedRequests += o.RefusedRequests
	s.RefusedTxns += o.RefusedTxns
	s.EarlyBackups += o.EarlyBackups
	s.SettledPoints += o.SettledPoints
	s.LateWrites += o.LateWrites
	s.AutoCommits += o.AutoCommits
	s.TwoPhaseCommits += o.TwoPhaseCommits
	s.ThreePhaseCommits += o.ThreePhaseCommits
	s.LastAgentCommits += o.LastAgentCommits
	s.Expired += o.Expired
	s.Installs += o.Installs
	s.ReplicasRemoved += o.ReplicasRemoved
}
