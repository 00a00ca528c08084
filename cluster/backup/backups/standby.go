package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// errIsStandby is returned for a restore or an import into a standby, and for an undo that does not name it.
var errIsStandby = fmt.Errorf(`%w: it is a standby; if its source is lost, promote it with "ringkv standby promote"; `+
	`only if its source runs, delete its keys with "ringkv restore --undo"`, ErrNotEmpty)

// refuseStandby returns errIsStandby if the cluster is one. Writes to a standby get an error that asks for a retry, and it lasts.
func (r *Restorer) refuseStandby(ctx context.Context) error {
	if !r.cfg.Executor.ClientsWait() {
		return nil
	}
	state, err := r.step(ctx, decider, command.Restore{Step: command.RestoreState, ID: 1})
	if err == nil && isStandby(state) {
		return errIsStandby
	}
	return err
}

// Standby loads steps into this cluster, and promotes it. All of its state is in the partitions, so any node may continue, and several
// may try at once.
type Standby struct{ r *Restorer }

// NewStandby returns the Standby of a node.
func NewStandby(r *Restorer) *Standby { return &Standby{r} }

// Status describes the standby, and counts its keys. It costs a log entry in each partition. Errors: those of a write.
func (s *Standby) Status(ctx context.Context) (standby.Status, error) {
	states, last, err := s.states(ctx)
	if err != nil {
		return standby.Status{}, err
	}
	return statusOfAll(states, last), nil
}

// Progress is Status without the counts, for one log entry. It asks only the decider, which is the first to be promoted or undone.
func (s *Standby) Progress(ctx context.Context) (standby.Status, error) {
	if _, err := s.r.partitions(); err != nil {
		return standby.Status{}, err
	}
	state, err := s.state(ctx, decider)
	if err != nil {
		return standby.Status{}, err
	}
	return statusOf(state), nil
}

// statusOfAll returns what all partitions know together. The arguments are the results of states.
func statusOfAll(states []command.Result, last command.Result) standby.Status {
	status := statusOf(last)
	if first := states[decider]; first.Version == last.Version && slices.ContainsFunc(states, isStandby) {
		switch status.State { // the decider is the first to end
		case standby.None:
			status.State = standby.Undoing
		case standby.Promoted:
			status.State = standby.Promoting
		}
	}
	if status.State != standby.None && status.State != standby.Promoted {
		status.Counts = countKeys(states, last)
	}
	return status
}

func countKeys(states []command.Result, last command.Result) *standby.Counts {
	first := states[decider]
	idle := first.Standby.Applied.Cursor != "" && first.Standby.Applying.Cursor == ""
	counts := &standby.Counts{
		Exact: idle && first.Version == last.Version && first.Standby.Number == last.Standby.Number && last.Count&command.RestoreGivenUp == 0,
	}
	for _, state := range states {
		counts.Keys += state.Standby.Keys
		counts.Bytes += state.Standby.Bytes
	}
	return counts
}

func (s *Standby) state(ctx context.Context, p ring.PartitionID) (command.Result, error) {
	return s.r.step(ctx, p, command.Restore{Step: command.StandbyState, ID: 1})
}

// states asks each partition, the decider first. It then asks the decider again, because a step or another standby may have begun
// while the others answered.
func (s *Standby) states(ctx context.Context) (states []command.Result, last command.Result, err error) {
	partitions, err := s.r.partitions()
	if err != nil {
		return nil, last, err
	}
	states = make([]command.Result, partitions)
	err = s.r.eachAfterDecider(ctx, partitions, func(ctx context.Context, p ring.PartitionID) (err error) {
		states[p], err = s.state(ctx, p)
		return err
	})
	if err == nil {
		last, err = s.state(ctx, decider)
	}
	return states, last, err
}

// isStandby reports whether a partition with this state belongs to a standby.
func isStandby(state command.Result) bool {
	return state.Count&command.RestoreStandby != 0 && state.Count&command.RestoreLoading != 0
}

// statusOf returns what one partition knows.
func statusOf(state command.Result) standby.Status {
	progress := &state.Standby.StandbyProgress
	status := standby.Status{State: standby.Following, Applied: pointOf(progress.Applied), Applying: pointOf(progress.Applying)}
	switch {
	case state.Count&command.RestoreStandby == 0:
		status.State = standby.None
	case state.Count&command.RestoreGivenUp != 0:
		status.State = standby.Undoing
	case state.Count&command.RestoreLoading == 0:
		status.State = standby.Promoted
	case progress.Floor != 0:
		status.State = standby.Promoting
	}
	if progress.Floor != 0 {
		status.FirstVersion = uint64(progress.Floor) + 1
	}
	return status
}

func pointOf(p command.RestorePoint) standby.Point {
	if p.Cursor == "" {
		return standby.Point{}
	}
	return standby.Point{Cursor: p.Cursor, Time: time.UnixMilli(int64(p.Time)).UTC()}
}

// conflict returns an ErrConflict that describes a status.
func conflict(status standby.Status) error {
	var text string
	switch {
	case status.State == standby.None:
		text = "the cluster is no standby"
	case status.State == standby.Undoing:
		text = "the standby is being given up; wait for that, or retry " + undoCommand
	case status.State != standby.Following:
		text = fmt.Sprintf("the standby is %s at %s", status.State, status.Applied.Cursor)
	case status.Applying.Cursor != "":
		text = fmt.Sprintf("the standby has begun the step to %s, which must be completed first", status.Applying.Cursor)
	case status.Applied.Cursor == "":
		text = "the standby has yet to load its first restore point"
	default:
		text = "the standby is at " + status.Applied.Cursor
	}
	return fmt.Errorf("%w: %s", standby.ErrConflict, text)
}

// Load takes the standby from the restore point with the cursor from to another one. Without from, body has all keys, and the
// cluster must be empty. Otherwise body is a file of changes. Each record must say how its key is at to, because loads have no order.
//
// After an error the step may be announced. Then it must be repeated, with any such body. Errors: standby.ErrConflict,
// standby.ErrNewerSource, ErrNotEmpty, ErrBadBackup, and those of a write.
func (s *Standby) Load(ctx context.Context, from string, to standby.Point, body io.Reader) (standby.Status, error) {
	partitions, err := s.r.partitions()
	if err != nil {
		return standby.Status{}, err
	}
	defer s.r.running.Add(-1)
	if err := s.r.enter(); err != nil {
		return standby.Status{}, err
	}
	file, err := backupfile.NewArchiveReader(body)
	if err != nil {
		return standby.Status{}, badBackup(err)
	}
	defer file.Close()
	if err := s.checkHeader(&file.Header, from == ""); err != nil {
		return standby.Status{}, err
	}
	l := loader{Restorer: s.r, loaded: make([]bool, partitions)}
	if from == "" {
		l.id, err = s.begin(ctx)
	} else {
		l.id, err = s.id(ctx)
	}
	if err != nil {
		return standby.Status{}, err
	}
	if err := s.followIndexes(ctx, &l, from, to, &file.Header); err != nil {
		return standby.Status{}, err
	}
	return s.runStep(ctx, &l, from, to, file)
}

func (s *Standby) checkHeader(h *backupfile.Header, first bool) error {
	switch level := s.r.cfg.Level(); {
	case h.Level > uint32(level):
		return fmt.Errorf("%w, %d and not %d: upgrade the standby first", standby.ErrNewerSource, h.Level, level)
	case len(h.Prefix) > 0:
		return fmt.Errorf("%w: it has only the keys with a prefix, and a standby needs all", ErrBadBackup)
	case h.Cluster == s.r.cluster.id():
		return fmt.Errorf("%w: it is of this cluster, which cannot be its own standby; send it to a node of another one", ErrBadBackup)
	case first && h.After != 0:
		return fmt.Errorf("%w: it has only the changes since a backup, and the first step of a standby needs all keys", ErrBadBackup)
	case !first && (!hasChanges(h) || len(h.Whole) > 0):
		return fmt.Errorf("%w: it does not name the deleted keys; a later step must be a file of changes without whole partitions", ErrBadBackup)
	}
	return checkIndexes(h, s.r.cfg.Level())
}

// id returns the ID of the standby.
func (s *Standby) id(ctx context.Context) (uint64, error) {
	state, err := s.state(ctx, decider)
	if err == nil && !isStandby(state) {
		err = conflict(statusOf(state))
	}
	return uint64(state.Version), err
}

// begin makes all partitions a standby, unless they are one, and returns its ID. It takes nothing back after a refusal: meanwhile
// another request may have loaded the only copy of the keys.
func (s *Standby) begin(ctx context.Context) (uint64, error) {
	states, last, err := s.states(ctx)
	if err != nil {
		return 0, err
	}
	states[decider] = last
	id, err := standbyID(states)
	if err != nil {
		return 0, err
	}
	return id, s.r.eachAfterDecider(ctx, len(states), func(ctx context.Context, p ring.PartitionID) error {
		res, err := s.r.step(ctx, p, command.Restore{Step: command.StandbyBegin, ID: id, After: uint64(states[p].Version)})
		overtaken := res.Count&command.RestoreStandby != 0 && (p == decider || uint64(res.Version) == id) // by another follower
		if !errors.Is(err, standby.ErrConflict) || overtaken || res.Count&(command.RestoreHasKeys|command.RestoreLoading) == 0 {
			return err
		}
		return fmt.Errorf("%w: partition %d has got a key, or another restore has begun; if other partitions are a standby, end that with %s",
			ErrNotEmpty, p, `"ringkv restore --undo"`)
	})
}

// standbyID returns the ID of the standby that has begun, or a new one if the cluster is empty. A new one is random. Each standby
// numbers its steps from 1, so with the ID of an earlier one it would take late copies of that one's loads.
func standbyID(states []command.Result) (uint64, error) {
	switch status := statusOf(states[decider]); {
	case status.State == standby.Promoted:
		return 0, fmt.Errorf("%w: it was promoted, which is final; start a new cluster for a new standby", ErrNotEmpty)
	case status.State == standby.Following && status.Applied.Cursor == "":
		return uint64(states[decider].Version), nil
	case status.State != standby.None:
		return 0, conflict(status)
	case slices.ContainsFunc(states, isStandby):
		return 0, conflict(standby.Status{State: standby.Undoing})
	case slices.ContainsFunc(states, func(s command.Result) bool { return s.Count&command.RestoreLoading != 0 }):
		return 0, fmt.Errorf("%w: a backup is being restored; cancel that with %s", ErrNotEmpty, undoCommand)
	case slices.ContainsFunc(states, func(s command.Result) bool { return s.Count&command.RestoreHasKeys != 0 }):
		return 0, fmt.Errorf("%w: only a cluster without keys can become a standby, and expired ones count for up to three minutes", ErrNotEmpty)
	}
	return rand.Uint64() | 1, nil
}

// runStep announces a step, loads its records, and completes it.
func (s *Standby) runStep(ctx context.Context, l *loader, from string, to standby.Point, file *backupfile.Reader) (standby.Status, error) {
	announced, err := s.r.step(ctx, decider, command.Restore{Step: command.StandbyAnnounce, ID: l.id, Standby: command.StandbyProgress{
		Applied:  command.RestorePoint{Cursor: from},
		Applying: command.RestorePoint{Cursor: to.Cursor, Time: uint64(to.Time.UnixMilli())},
	}})
	if err != nil {
		return standby.Status{}, err
	}
	if from == "" {
		s.noteOrLog(ctx, dataNote, StandbyNotes{Keys: file.Header.Keys})
	}
	number := command.StandbyProgress{Number: announced.Standby.Number}
	if err := l.load(ctx, file, command.Restore{Step: command.StandbyLoad, ID: l.id, Standby: number}); err != nil {
		return standby.Status{}, err
	}
	highest := command.Version(min(file.Manifest.HighestVersion, maxRestoreFloor)) // a promotion refuses that much
	completed, err := s.r.step(ctx, decider, command.Restore{Step: command.StandbyComplete, ID: l.id, Revision: highest, Standby: number})
	if err != nil {
		return standby.Status{}, err
	}
	status := statusOf(completed)
	notes := StandbyNotes{Time: status.Applied.Time, Ahead: max(time.Until(status.Applied.Time), 0)}
	s.noteOrLog(ctx, dataNote, notes)
	return status, nil
}
