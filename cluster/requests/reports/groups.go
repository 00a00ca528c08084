package reports

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// groupPrefix begins the keys of consumer groups. A hash of the positions follows, since these may be as long as a key.
	groupPrefix = "consumer-group/"
	// maxSilence is the age of a report beyond which its group counts as having no worker. Reports come every 3 s.
	maxSilence = 15 * time.Second
)

// storedGroup is the last report of a consumer group.
type storedGroup struct {
	Stamp
	Positions  []byte `json:"positions_b64"`
	Workers    int    `json:"workers"`
	Failing    int    `json:"failing,omitempty"`
	Stopped    int    `json:"stopped,omitempty"`
	StoppedFor int64  `json:"stopped_for_ms,omitempty"`
}

// Groups keeps the reports of consumer groups. It is safe for concurrent use.
type Groups struct {
	cfg    keys.Config
	lister *listing.Lister
	table  Table[storedGroup]
	full   func(ring.PartitionID) bool
}

// NewGroups returns the Groups of a node. full tells whether full disks leave a partition without a majority.
func NewGroups(cfg keys.Config, store *keys.Store, lister *listing.Lister, member func() bool, full func(ring.PartitionID) bool) *Groups {
	return &Groups{cfg, lister, Table[storedGroup]{Prefix: groupPrefix, Store: store, Member: member, View: cfg.Engine.View}, full}
}

func hashOf(positions string) string {
	hash := sha256.Sum256([]byte(positions))
	return hex.EncodeToString(hash[:])
}

// Report stores a report. It may be repeated. Errors: ErrNotMember, ErrTooManyGroups, diskspace.ErrFull, and those
// of a write.
//
// It reads the last report linearizably, and writes on the condition of its version. Otherwise a lagging replica, or a report that races
// at another node, could replace a warning by a lower bound.
func (g *Groups) Report(ctx context.Context, positions string, f Figures, p Precision) error {
	if err := g.cfg.Router.CheckMember(); err != nil {
		return err
	}
	if g.full(ring.MetaPartition) { // such nodes do not compact their raft logs, so reports would use up the space that keeps them running
		return diskspace.ErrFull
	}
	name := hashOf(positions)
	for {
		item, err := g.table.Store.GetMeta(ctx, groupPrefix+name)
		if err != nil && !errors.Is(err, engine.ErrNotFound) {
			return err
		}
		next := storedGroup{Stamp: NewStamp(f.Lag, f.MaxLag), Positions: []byte(positions), Workers: f.Workers, Failing: f.Failing, Stopped: f.Stopped}
		var stored bool
		if err != nil {
			stored, err = g.create(ctx, name, next)
		} else {
			next.follow(item.Value, p)
			stored, err = g.table.Put(ctx, name, next, command.Condition{IfMatch: []command.Version{item.Version}})
		}
		if stored || err != nil {
			return err
		}
	}
}

// follow completes s by the stored report that it replaces.
func (s *storedGroup) follow(value []byte, p Precision) {
	var last storedGroup
	if json.Unmarshal(value, &last) != nil {
		return
	}
	age := max(last.Age(), 0).Milliseconds()
	if p != AllExact {
		s.Lag = max(s.Lag, last.Lag+age)
	}
	if p == NothingExact {
		s.Workers = max(s.Workers, last.Workers)
		s.Failing = max(s.Failing, last.Failing)
		s.Stopped = max(s.Stopped, last.Stopped)
	}
	if s.Stopped > 0 && last.Stopped > 0 {
		s.StoppedFor = last.StoppedFor + age
	}
}

// create stores the first report of a group, and returns false if another came first. It counts the groups again afterwards, because
// several may have raced for the last place.
func (g *Groups) create(ctx context.Context, name string, s storedGroup) (bool, error) {
	if err := g.checkCount(ctx, MaxGroups-1); err != nil {
		return false, err
	}
	stored, err := g.table.Put(ctx, name, s, command.Condition{IfNoneMatchAny: true})
	if stored && errors.Is(g.checkCount(ctx, MaxGroups), ErrTooManyGroups) {
		return false, errors.Join(ErrTooManyGroups, g.table.Forget(ctx, name))
	}
	return stored, err
}

// checkCount returns ErrTooManyGroups if the leader has more than limit groups.
func (g *Groups) checkCount(ctx context.Context, limit int) error {
	start := []byte(groupPrefix)
	page, err := g.lister.ListIn(ctx, []ring.PartitionID{ring.MetaPartition},
		listing.List{Start: start, End: storage.PastFolder(start, false), Limit: limit + 1, MaxBytes: 1 << 20, KeysOnly: true})
	if len(page.Items) > limit {
		return ErrTooManyGroups
	}
	return err
}

// Forget deletes the report of a group. Errors: ErrNotMember, engine.ErrNotFound, and those of a write.
func (g *Groups) Forget(ctx context.Context, positions string) error {
	if err := g.cfg.Router.CheckMember(); err != nil {
		return err
	}
	return g.table.Forget(ctx, hashOf(positions))
}

// List returns the groups in this node's replica, by their positions.
//
// A report from the future is as old as it is far ahead. If it counted as new, a clock that was ahead by an hour would hide the end of
// a group for that hour. Now it does so for at most twice the MaxLag, around the time in the report.
func (g *Groups) List() (list []Group) {
	for _, s := range g.table.All() {
		age := s.Age().Abs()
		known := Group{Positions: string(s.Positions), Figures: Figures{Workers: s.Workers, Failing: s.Failing, Stopped: s.Stopped}}
		known.Lag, known.MaxLag = s.Lags(age)
		if age > min(maxSilence, known.MaxLag) {
			known.SilentFor, known.Workers = age, 0
		}
		if s.Stopped > 0 {
			known.StoppedFor = time.Duration(s.StoppedFor)*time.Millisecond + age
		}
		list = append(list, known)
	}
	slices.SortFunc(list, func(a, b Group) int { return strings.Compare(a.Positions, b.Positions) })
	return list
}
