package backups

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/cluster/internal/keys"
	"github.com/ringkv/ringkv/cluster/internal/reports"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// archivePrefix begins the keys of archives in the metadata group. ArchiveReport.key follows.
	archivePrefix = "archive/"
	// expectedArchive is the key of the report that a promotion stores: the source had an archive, and this cluster has none. The first
	// report of any archive ends that warning, and so does Forget.
	expectedArchive = archivePrefix + "default"
	// maxArchives bounds the series of a metric, and the warnings.
	maxArchives = 64
)

// ArchiveReport is what an archiver reports. api.ArchiveReport explains the fields.
type ArchiveReport struct {
	Name        string
	Lag, MaxLag time.Duration
	Problem     string
	Target      string // "" from an archiver of release 0.8.0 or earlier
	StartedMs   int64
	Continues   bool
}

// key returns the name, and for a report with a target also a hash of the archive's identity. No name contains the separator.
func (r *ArchiveReport) key() string {
	if r.Target == "" {
		return r.Name
	}
	hash := sha256.Sum256(fmt.Append(nil, r.StartedMs, " ", r.Target))
	return fmt.Sprintf("%s@%x", r.Name, hash[:4])
}

// Archive is how far an archive is behind, and what keeps failing.
type Archive struct {
	Name        string // unique: the archiver's name for the oldest archive with that name, and the key for the others
	Lag, MaxLag time.Duration
	Problem     string
	ProblemFor  time.Duration // since the first report with a problem
	Missing     bool          // see expectedArchive
	Target      string
}

// storedArchive is the last report of an archiver.
type storedArchive struct {
	reports.Stamp

	Problem    string `json:"problem,omitempty"` // since feature.ArchiveProblems
	ProblemFor int64  `json:"problem_for_ms,omitempty"`

	Missing bool `json:"missing,omitempty"` // since feature.Standbys

	Target    string `json:"target,omitempty"` // since feature.ArchiveTargets
	StartedMs int64  `json:"started_ms,omitempty"`
}

// knownArchive is a stored report as of now.
type knownArchive struct {
	Archive
	key       string
	given     string // the archiver's name
	startedMs int64
}

// seniority orders the archives with one name. The first keeps that name, so a further archiver changes no label of a metric. An archiver
// that reports no target comes first, and one without a restore point last.
func (k *knownArchive) seniority() int64 {
	if k.Target == "" {
		return 0
	}
	return cmp.Or(k.startedMs, math.MaxInt64)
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
func (a *Archives) Report(ctx context.Context, r ArchiveReport) error {
	switch level := a.cfg.Level(); {
	case a.cfg.Router.State() == nil:
		return router.ErrNotMember
	case level < feature.Archives, r.Problem != "" && level < feature.ArchiveProblems, r.Target != "" && level < feature.ArchiveTargets:
		return keys.ErrUpgradePending
	}
	all := a.known()
	if r.Target != "" && r.StartedMs == 0 {
		r.StartedMs = newestStart(all, &r)
	}
	s := storedArchive{Stamp: reports.NewStamp(r.Lag, r.MaxLag), Problem: r.Problem, Target: r.Target, StartedMs: r.StartedMs}
	key, former, others := r.key(), formerKey(all, &r), 0
	for _, known := range all {
		switch {
		case known.key == key:
			if r.Problem != "" {
				s.ProblemFor = known.ProblemFor.Milliseconds()
			}
			if r.Problem != "" && r.Lag >= r.MaxLag {
				s.Lag = max(s.Lag, known.Lag.Milliseconds())
			}
		case known.Missing, known.key == former, known.isAt(&r) && known.startedMs == 0:
			// The deletion comes first, because the retry of a stored report has no former key.
			if err := a.table.Forget(ctx, known.key); err != nil && !errors.Is(err, engine.ErrNotFound) {
				return err
			}
		default:
			others++
		}
	}
	if others >= maxArchives {
		return fmt.Errorf(`%w: the cluster knows %d archives already; end one with "ringkv archive forget"`, router.ErrOverloaded, maxArchives)
	}
	_, err := a.table.Put(ctx, key, s, command.Condition{})
	return err
}

// isAt reports whether an archive has the name and the target of a report.
func (k *knownArchive) isAt(r *ArchiveReport) bool { return k.given == r.Name && k.Target == r.Target }

// newestStart returns when the newest archive with the name and the target of a report began, or 0 if there is none. An archiver that
// cannot open its target does not know that.
func newestStart(all []knownArchive, r *ArchiveReport) (startedMs int64) {
	for i := range all {
		if all[i].isAt(r) {
			startedMs = max(startedMs, all[i].startedMs)
		}
	}
	return startedMs
}

// formerKey returns the key under which the archive of a report was known before it was renamed or moved, or before its archiver
// reported a target. It returns "" if there is none. If the archiver of that key still runs, its next report brings the key back.
func formerKey(all []knownArchive, r *ArchiveReport) (former string) {
	if !r.Continues {
		return ""
	}
	key := r.key()
	for _, known := range all {
		switch {
		case known.key == key:
			return ""
		case known.startedMs == r.StartedMs && (known.given == r.Name || known.Target == r.Target):
			former = known.key
		case known.key == r.Name && former == "":
			former = known.key
		}
	}
	return former
}

// Forget deletes the report that List shows under a name. It also takes the key, which an archive keeps when it inherits the plain
// name. Errors: engine.ErrNotFound, and those of a write.
func (a *Archives) Forget(ctx context.Context, name string) error {
	for _, known := range a.known() {
		if known.Name == name {
			return a.table.Forget(ctx, known.key)
		}
	}
	return a.table.Forget(ctx, name)
}

// List returns the archives in this node's replica, by name. It returns none if that is unreadable, which health reports by itself.
func (a *Archives) List() (list []Archive) {
	for _, known := range a.known() {
		list = append(list, known.Archive)
	}
	slices.SortFunc(list, func(x, y Archive) int { return strings.Compare(x.Name, y.Name) })
	return list
}

// known returns the archives in this node's replica, by seniority.
func (a *Archives) known() (all []knownArchive) {
	for key, s := range a.table.All() {
		age := max(s.Age(), 0)
		k := knownArchive{Archive: Archive{Name: key, Missing: s.Missing, Target: s.Target}, key: key, startedMs: s.StartedMs}
		k.given, _, _ = strings.Cut(key, "@")
		k.Lag, k.MaxLag = s.Lags(age)
		if s.Problem != "" {
			k.Problem, k.ProblemFor = s.Problem, time.Duration(s.ProblemFor)*time.Millisecond+age
		}
		all = append(all, k)
	}
	slices.SortStableFunc(all, func(x, y knownArchive) int { return cmp.Compare(x.seniority(), y.seniority()) })
	taken := make(map[string]bool)
	for i := range all {
		if k := &all[i]; !taken[k.given] {
			k.Name, taken[k.given] = k.given, true
		}
	}
	return all
}
