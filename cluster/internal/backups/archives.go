package backups

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/cluster/internal/keys"
	"github.com/ringkv/ringkv/cluster/internal/reports"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// archivePrefix begins the keys of archives in the metadata group. The name follows.
	archivePrefix = "archive/"
	// expectedArchive is the key of the report that a promotion stores: the source had an archive, and this cluster has none. The first
	// report of any archive ends that warning, and so does Forget.
	expectedArchive = archivePrefix + "default"
	// maxArchives bounds the series of a metric, and the warnings.
	maxArchives = 64
)

// Archive is how far an archive is behind, and what keeps failing.
type Archive struct {
	Name        string
	Lag, MaxLag time.Duration
	Problem     string
	ProblemFor  time.Duration // since the first report with a problem; Report ignores it
	Missing     bool          // see expectedArchive; Report ignores it
}

// storedArchive is the last report of an archiver.
type storedArchive struct {
	reports.Stamp

	Problem    string `json:"problem,omitempty"` // since feature.ArchiveProblems
	ProblemFor int64  `json:"problem_for_ms,omitempty"`

	Missing bool `json:"missing,omitempty"` // since feature.Standbys
}

// missingArchive returns the report for expectedArchive.
func missingArchive() storedArchive {
	return storedArchive{Stamp: reports.NewStamp(0, 0), Missing: true}
}

// Archives keeps what archivers report in the metadata group. Nothing but health and a metric depends on it.
type Archives struct {
	cfg   Config
	table reports.Table[storedArchive]
}

// NewArchives returns the Archives of a node.
func NewArchives(cfg Config) *Archives {
	return &Archives{cfg, reports.Table[storedArchive]{Prefix: archivePrefix, Store: cfg.Store, Member: cfg.Member, View: cfg.View}}
}

// Report stores a report. It may be repeated. Errors: ErrNotMember, ErrUpgradePending, ErrOverloaded, and those of a write.
//
// A report with a problem and at least its MaxLag does not lower the lag. An archiver that cannot read its target counts from its own
// start, so each restart would hide how much a disaster costs.
func (a *Archives) Report(ctx context.Context, r Archive) error {
	switch {
	case a.cfg.Router.State() == nil:
		return router.ErrNotMember
	case a.cfg.Level() < feature.Archives, r.Problem != "" && a.cfg.Level() < feature.ArchiveProblems:
		return keys.ErrUpgradePending
	}
	s := storedArchive{Stamp: reports.NewStamp(r.Lag, r.MaxLag), Problem: r.Problem}
	others := 0
	for _, known := range a.List() {
		if known.Missing && known.Name != r.Name {
			if err := a.Forget(ctx, known.Name); err != nil && !errors.Is(err, engine.ErrNotFound) {
				return err
			}
		} else if known.Name != r.Name {
			others++
		} else if r.Problem != "" {
			s.ProblemFor = known.ProblemFor.Milliseconds()
			if r.Lag >= r.MaxLag {
				s.Lag = max(s.Lag, known.Lag.Milliseconds())
			}
		}
	}
	if others >= maxArchives {
		return fmt.Errorf(`%w: the cluster knows %d archives already; end one with "ringkv archive forget"`, router.ErrOverloaded, maxArchives)
	}
	_, err := a.table.Put(ctx, r.Name, s, command.Condition{})
	return err
}

// Forget deletes the report of an archive. Errors: engine.ErrNotFound, and those of a write.
func (a *Archives) Forget(ctx context.Context, name string) error { return a.table.Forget(ctx, name) }

// List returns the archives in this node's replica, by name. It returns none if that is unreadable, which health reports by itself.
func (a *Archives) List() (list []Archive) {
	for name, s := range a.table.All() {
		age := max(s.Age(), 0)
		known := Archive{Name: name, Missing: s.Missing}
		known.Lag, known.MaxLag = s.Lags(age)
		if s.Problem != "" {
			known.Problem, known.ProblemFor = s.Problem, time.Duration(s.ProblemFor)*time.Millisecond+age
		}
		list = append(list, known)
	}
	return list
}
