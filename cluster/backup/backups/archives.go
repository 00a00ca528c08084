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

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/reports"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// archivePrefix begins the keys of archives in the metadata group. The rest is what storedName returns.
	archivePrefix = "archive/"
	// expectedArchive is the key of the report that a promotion stores: the source had an archive, and this cluster has none. The first
	// report of any archive ends that warning, and so does Forget.
	expectedArchive = archivePrefix + "default"
	// maxArchives bounds the series of a metric, and the warnings.
	maxArchives = 64
	// maxPerName bounds the reports with a target that share a name. An archiver whose directory does not persist adds one at each start.
	maxPerName = 4
	// noTarget ends the key of a report without a target. That report is stored under its plain name.
	noTarget = "@00000000"
)

// ErrSharedName is returned by Forget for a name that several archives have. The text lists their keys.
var ErrSharedName = errors.New("several archives have this name")

// ArchiveReport is what an archiver reports. api.ArchiveReport explains the fields.
type ArchiveReport struct {
	Name        string
	Lag, MaxLag time.Duration
	Problem     string
	Target      string // "" if the archiver does not name it
	StartedMs   int64
	Continues   bool
}

// key returns the name and a hash of the archive's identity. No name contains the separator.
func (r *ArchiveReport) key() string {
	if r.Target == "" {
		return r.Name + noTarget
	}
	hash := sha256.Sum256(fmt.Append(nil, r.StartedMs, " ", r.Target))
	return fmt.Sprintf("%s@%x", r.Name, hash[:4])
}

// storedName returns the name of a report in the table.
func storedName(key string) string { return strings.TrimSuffix(key, noTarget) }

// Archive is how far an archive is behind, and what keeps failing.
type Archive struct {
	Name        string // unique: the archiver's name for the oldest archive with that name, and the key for the others
	Lag, MaxLag time.Duration
	Problem     string        // what keeps failing; "" if nothing does
	ProblemFor  time.Duration // since the first report with a problem
	Missing     bool          // it stands for the archive that a promoted cluster lacks: see expectedArchive
	Target      string        // where it is; "" if its archiver does not say
	Key         string        // it never changes; "" unless several archives have the archiver's name
}

// storedArchive is the last report of an archiver.
type storedArchive struct {
	reports.Stamp

	Problem    string `json:"problem,omitempty"`
	ProblemFor int64  `json:"problem_for_ms,omitempty"`

	Missing bool `json:"missing,omitempty"`

	Target    string `json:"target,omitempty"`
	StartedMs int64  `json:"started_ms,omitempty"`
}

// knownArchive is a stored report as of now.
type knownArchive struct {
	Archive
	key       string
	given     string // the archiver's name
	startedMs int64
}

// seniority orders the archives with one name. The first has that name as its label in metrics. An archiver that reports no target comes
// first, so its label is its plain name. One without a restore point comes last.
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

// Report stores a report. It may be repeated. Errors: ErrNotMember, ErrOverloaded, and those of a write.
//
// A report with a problem and at least its MaxLag does not lower the lag. An archiver that cannot read its target counts from its own
// start, so each restart would hide how much a disaster costs.
func (a *Archives) Report(ctx context.Context, r ArchiveReport) error {
	if a.cfg.Router.State() == nil {
		return router.ErrNotMember
	}
	all := a.known()
	if r.Target != "" && r.StartedMs == 0 {
		r.StartedMs = newestStart(all, &r)
	}
	s := storedArchive{Stamp: reports.NewStamp(r.Lag, r.MaxLag), Problem: r.Problem, Target: r.Target, StartedMs: r.StartedMs}
	i := slices.IndexFunc(all, func(k knownArchive) bool { return k.key == r.key() })
	isNew := i < 0
	if !isNew && r.Problem != "" {
		s.ProblemFor = all[i].ProblemFor.Milliseconds()
		if r.Lag >= r.MaxLag {
			s.Lag = max(s.Lag, all[i].Lag.Milliseconds())
		}
	}
	// Delete before the put. If the put came first and a deletion failed, the retry would not be new, and would skip that deletion.
	replaced := replacedBy(all, &r, isNew)
	for _, key := range replaced {
		if err := a.table.Forget(ctx, storedName(key)); err != nil && !errors.Is(err, engine.ErrNotFound) {
			return err
		}
	}
	if isNew && len(all)-len(replaced) >= maxArchives {
		return fmt.Errorf(`%w: the cluster knows %d archives already; end one with "ringkv archive forget"`, router.ErrOverloaded, maxArchives)
	}
	_, err := a.table.Put(ctx, storedName(r.key()), s, command.Condition{})
	return err
}

// replacedBy returns the keys of the other reports that a report replaces. If the archiver of one still runs, it reports again.
func replacedBy(all []knownArchive, r *ArchiveReport, isNew bool) (replaced []string) {
	var namesakes []knownArchive
	for _, known := range all {
		isUpgraded := isNew && r.Continues && known.key == r.Name+noTarget
		switch {
		case known.key == r.key():
		case known.Missing, isUpgraded, known.isAt(r) && known.startedMs == 0:
			replaced = append(replaced, known.key)
		case known.given == r.Name && known.Target != "":
			namesakes = append(namesakes, known)
		}
	}
	if isNew && r.Target != "" && len(namesakes) >= maxPerName {
		replaced = append(replaced, expendable(namesakes, r))
	}
	return replaced
}

// expendable returns the key of the report that makes room for a new one with its name. The archive that is furthest behind stays, so
// the warning about a dead archiver does not end. The next one at the new report's target goes, or else the next one at any target.
func expendable(namesakes []knownArchive, r *ArchiveReport) string {
	slices.SortStableFunc(namesakes, func(x, y knownArchive) int { return cmp.Compare(y.Lag-y.MaxLag, x.Lag-x.MaxLag) })
	others := namesakes[1:]
	i := slices.IndexFunc(others, func(k knownArchive) bool { return k.isAt(r) })
	return others[max(i, 0)].key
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

// Forget deletes the report with a key, or the only one with a name. It refuses a shared name, because a second call with that name
// would delete another archive's report. Errors: ErrSharedName, engine.ErrNotFound, and those of a write.
func (a *Archives) Forget(ctx context.Context, nameOrKey string) error {
	key := nameOrKey
	var choices []string
	for _, known := range a.known() {
		if known.given == nameOrKey {
			key = known.key
			choices = append(choices, fmt.Sprintf("%s (%s)", key, cmp.Or(known.Target, "no target reported")))
		}
	}
	if len(choices) > 1 {
		return fmt.Errorf("%w: %s", ErrSharedName, strings.Join(choices, ", "))
	}
	return a.table.Forget(ctx, storedName(key))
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
	sharers := make(map[string]int)
	for key, s := range a.table.All() {
		given, _, hasHash := strings.Cut(key, "@")
		if !hasHash {
			key += noTarget
		}
		sharers[given]++
		age := max(s.Age(), 0)
		k := knownArchive{Archive: Archive{Name: key, Missing: s.Missing, Target: s.Target}, key: key, given: given, startedMs: s.StartedMs}
		k.Lag, k.MaxLag = s.Lags(age)
		if s.Problem != "" {
			k.Problem, k.ProblemFor = s.Problem, time.Duration(s.ProblemFor)*time.Millisecond+age
		}
		all = append(all, k)
	}
	slices.SortStableFunc(all, func(x, y knownArchive) int { return cmp.Compare(x.seniority(), y.seniority()) })
	taken := make(map[string]bool)
	for i := range all {
		k := &all[i]
		if !taken[k.given] {
			k.Name, taken[k.given] = k.given, true
		}
		if sharers[k.given] > 1 {
			k.Key = k.key
		}
	}
	return all
}
