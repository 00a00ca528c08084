package reports

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// groupPrefix begins the keys of consumer groups. A hash of the positions follows, since these may be as long as a key.
	groupPrefix = "consumer-group/"
	// maxSilence is the age of a report beyond which its group counts as having no worker. Reports come every 3 s.
	maxSilence = 15 * time.Second
	// writeSpacing is the mean time between two writes that only repeat a report, in the whole cluster. So up to 256 groups have all their
	// reports stored, and each of 4,096 groups has one stored every 49 s.
	writeSpacing = 12 * time.Millisecond
	fewGroups    = 256
)

// storedGroup is the last report of a consumer group.
type storedGroup struct {
	Stamp
	Positions  []byte `json:"positions_b64"`
	Workers    int    `json:"workers"`
	Failing    int    `json:"failing,omitempty"`
	Stopped    int    `json:"stopped,omitempty"`
	StoppedFor int64  `json:"stopped_for_ms,omitempty"`
	// Valid is how long later reports are dropped if they repeat this one. That time does not count as lag or silence.
	Valid int64 `json:"valid_ms,omitempty"`
}

// overdue returns how much of an age the group has spent without confirming the report.
func (s *storedGroup) overdue(age time.Duration) time.Duration {
	return max(age-time.Duration(s.Valid)*time.Millisecond, 0)
}

// repeats reports whether s may be dropped, because health would say the same of last.
func (s *storedGroup) repeats(last *storedGroup) bool {
	return s.Valid > 0 && last.Age().Abs().Milliseconds() < last.Valid && s.MaxLag == last.MaxLag && s.Lag > s.MaxLag == (last.Lag > s.MaxLag) &&
		s.Workers == last.Workers && s.Failing == last.Failing && s.Stopped == last.Stopped
}

// GroupsConfig is what Groups needs of its node. All fields are required.
type GroupsConfig struct {
	keys.Config
	Store   *keys.Store
	Lister  *listing.Lister
	Member  func() bool
	Level   func() feature.Level        // of the cluster
	Full    func(ring.PartitionID) bool // whether full disks leave a partition without a majority
	Refuses func() bool                 // whether the cluster is suspended, restoring or a standby, and so takes no reports
	Logger  *slog.Logger
}

// Groups keeps the reports of consumer groups. It is safe for concurrent use.
type Groups struct {
	cfg   GroupsConfig
	table Table[storedGroup]

	count     atomic.Int64              // of the reports, when List last read them
	refusedAt atomic.Pointer[time.Time] // when List last found that the cluster takes no reports; nil if it never has
}

// NewGroups returns the Groups of a node.
func NewGroups(cfg GroupsConfig) *Groups {
	return &Groups{cfg: cfg, table: Table[storedGroup]{Prefix: groupPrefix, Store: cfg.Store, Member: cfg.Member, View: cfg.Engine.View}}
}

func hashOf(positions string) string {
	hash := sha256.Sum256([]byte(positions))
	return hex.EncodeToString(hash[:])
}

// Report stores a report. It may be repeated. Errors: ErrNotMember, diskspace.ErrFull, and those of a write.
//
// It reads the last report linearizably, and writes on the condition of its version. Otherwise a lagging replica, or a report that races
// at another node, could replace a warning by a lower bound.
func (g *Groups) Report(ctx context.Context, positions string, f Figures, p Precision) error {
	if err := g.cfg.Router.CheckMember(); err != nil {
		return err
	}
	if g.cfg.Full(ring.MetaPartition) { // such nodes do not compact their raft logs, so reports would use up the space that keeps them running
		return diskspace.ErrFull
	}
	name := hashOf(positions)
	for {
		item, err := g.table.Store.GetMeta(ctx, groupPrefix+name)
		if err != nil && !errors.Is(err, engine.ErrNotFound) {
			return err
		}
		next := storedGroup{Stamp: NewStamp(f.Lag, f.MaxLag), Positions: []byte(positions), Workers: f.Workers, Failing: f.Failing, Stopped: f.Stopped}
		if count := g.count.Load(); count > fewGroups && p == AllExact {
			next.Valid = count * writeSpacing.Milliseconds()
		}
		cond := command.Condition{IfNoneMatchAny: true}
		if err == nil {
			cond = command.Condition{IfMatch: []command.Version{item.Version}}
		}
		if last := new(storedGroup); json.Unmarshal(item.Value, last) == nil {
			if next.repeats(last) {
				return nil
			}
			next.follow(last, p)
		}
		if stored, err := g.table.Put(ctx, name, next, cond); stored || err != nil {
			return err
		}
	}
}

// follow completes s by the stored report that it replaces.
func (s *storedGroup) follow(last *storedGroup, p Precision) {
	if p != AllExact {
		s.Lag = max(s.Lag, last.Lag+last.overdue(last.Age()).Milliseconds())
	}
	if p == NothingExact {
		s.Workers = max(s.Workers, last.Workers)
		s.Failing = max(s.Failing, last.Failing)
		s.Stopped = max(s.Stopped, last.Stopped)
	}
	if s.Stopped > 0 && last.Stopped > 0 {
		s.StoppedFor = last.StoppedFor + max(last.Age(), 0).Milliseconds()
	}
}

// Forget deletes the report of a group. Errors: ErrNotMember, engine.ErrNotFound, and those of a write.
func (g *Groups) Forget(ctx context.Context, positions string) error {
	if err := g.cfg.Router.CheckMember(); err != nil {
		return err
	}
	return g.table.Forget(ctx, hashOf(positions))
}

// List returns the groups in this node's replica, by their positions. It returns none while the cluster takes no reports, and that time
// does not count as lag or silence afterwards.
//
// A report from the future is as old as it is far ahead. If it counted as new, a clock that was ahead by an hour would hide the end of
// a group for that hour. Now it does so for at most twice the MaxLag, around the time in the report.
func (g *Groups) List() (list []Group) {
	if g.cfg.Refuses() {
		g.refusedAt.Store(new(time.Now()))
		return nil
	}
	for _, s := range g.table.All() {
		age := s.overdue(s.Age().Abs())
		if at := g.refusedAt.Load(); at != nil {
			age = min(age, time.Since(*at))
		}
		known := Group{Positions: string(s.Positions), Figures: Figures{Workers: s.Workers, Failing: s.Failing, Stopped: s.Stopped}}
		known.Lag, known.MaxLag = s.Lags(age)
		if age > min(maxSilence, known.MaxLag) {
			known.SilentFor, known.Workers = age, 0
		}
		if s.Stopped > 0 {
			known.StoppedFor = time.Duration(s.StoppedFor)*time.Millisecond + s.Age().Abs()
		}
		list = append(list, known)
	}
	g.count.Store(int64(len(list)))
	slices.SortFunc(list, func(a, b Group) int { return strings.Compare(a.Positions, b.Positions) })
	return list
}
