// Package jobs records which background jobs of a node keep failing. Health, a metric and an alert show them.
//
// A job reports the outcome of each attempt to the node's Board. A job that has no clock or must not import this package keeps its last
// error instead, and a loop of the node reports that every few seconds. Only the Cause of an error leaves the node's log, because its
// text may have keys.
package jobs

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// Name names a job. Names travel between nodes and are labels of a metric: add some, and don't rename any. Each has its words in
// cluster/status/health/jobs.go.
type Name string

// The jobs.
const (
	Scrub         Name = "scrub"
	Comparison    Name = "comparison"
	Merge         Name = "merge"
	Sweep         Name = "sweep"
	LogCompaction Name = "log_compaction"
	Cleanup       Name = "cleanup"       // of damaged tables that were set aside
	ChangedNames  Name = "changed_names" // copies the names of changed keys for archives
	ChangeLog     Name = "change_log"    // writes changes for watchers
	Trimming      Name = "trimming"      // removes old files of the change log
	TableRemoval  Name = "table_removal" // removes the tables that merges have replaced
	Manifest      Name = "manifest"      // writes the engine's MANIFEST, LOST and STATE again, with each scrub
	Copy          Name = "copy"          // sends raft snapshots
	SecretFile    Name = "secret_file"   // reads it again
	Certificate   Name = "certificate"   // reads the files of --tls-cert and --tls-key again
	AuditLog      Name = "audit_log"     // writes the file of --audit-log
	Log           Name = "log"           // writes to standard error
)

// lasting is the least time from the first to the latest failure of a job that keeps failing. So one failure never counts.
const lasting = time.Minute

// Failure is a job that keeps failing. It travels between nodes as JSON.
type Failure struct {
	Job   Name
	Cause Cause         // of the latest attempt
	For   time.Duration // since the first attempt that failed
	Peer  string        `json:",omitempty"` // name of the member of FailedPeer; package monitor fills it in
}

// Board has the jobs of a node whose latest attempt has failed. It is safe for concurrent use. A nil Board records nothing.
type Board struct {
	logger *slog.Logger

	mu      sync.Mutex // guards streaks
	streaks map[Name]streak
}

// streak is the failed attempts of a job since its last success.
type streak struct {
	began   time.Time
	cause   Cause
	peer    ring.NodeID
	lasting bool
}

// NewBoard returns an empty Board. It logs when a job begins and ceases to keep failing.
func NewBoard(logger *slog.Logger) *Board {
	return &Board{logger: logger, streaks: make(map[Name]streak)}
}

// Report records the outcome of an attempt. err is nil after a success, and if the job has nothing left to do. It does not block.
func (b *Board) Report(job Name, err error) {
	if b == nil {
		return
	}
	switch was, is := b.record(job, err); {
	case is && !was:
		b.logger.Error("a background job keeps failing", "job", job, "err", err)
	case was && !is:
		b.logger.Info("a background job works again", "job", job)
	}
}

// record reports whether the job kept failing before this attempt, and after it.
func (b *Board) record(job Name, err error) (was, is bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s, ok := b.streaks[job]
	if err == nil {
		delete(b.streaks, job)
		return s.lasting, false
	}
	if !ok {
		s.began = time.Now()
	}
	is = time.Since(s.began) >= lasting
	b.streaks[job] = streak{s.began, causeOf(err), peerOf(err), is}
	return s.lasting, is
}

// Failing returns the jobs that keep failing, ordered by name. It forgets the failures that another problem explains. So a job has
// time to recover after that problem has ended.
func (b *Board) Failing(explained ...Cause) (failing []Failure) {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for job, s := range b.streaks {
		switch {
		case slices.Contains(explained, s.cause):
			delete(b.streaks, job)
		case s.lasting:
			failing = append(failing, Failure{Job: job, Cause: s.cause, For: time.Since(s.began)})
		}
	}
	slices.SortFunc(failing, func(a, b Failure) int { return cmp.Compare(a.Job, b.Job) })
	return failing
}

// FailedPeer returns the node of the PeerError with which the latest attempt of a job has failed, even the first; otherwise 0.
func (b *Board) FailedPeer(job Name) ring.NodeID {
	if b == nil {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.streaks[job].peer
}
