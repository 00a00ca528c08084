package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	standbys "github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// askEvery is how long a follower without steps may miss a promotion. The request costs one log entry.
	askEvery = 5 * time.Second
	// countEvery is the time between two comparisons of the counts.
	countEvery = time.Minute
	// conflictPause lets another follower complete its step.
	conflictPause = 100 * time.Millisecond
)

// RebuildAdvice goes with each error after which a standby can follow an archive only if it is emptied.
const RebuildAdvice = `If the standby's source is lost, the standby may have the only copy: see "ringkv standby promote --help". ` +
	`Only if a running cluster has all the data that you need, delete the standby's keys with "ringkv restore --undo", and follow that cluster's archive`

var (
	// ErrStandbyLost is returned when the archive lacks a file that the standby needs to go on.
	ErrStandbyLost = errors.New("the standby cannot follow this archive any more")
	// ErrNoStandby is returned when the cluster is no standby, and cannot become one.
	ErrNoStandby = errors.New("the cluster is not a standby")
	// ErrGivenUp is returned when an undo has given the standby up while the follower ran. It is an ErrNoStandby.
	ErrGivenUp = fmt.Errorf("%w any more: it was given up", ErrNoStandby)
	// ErrOtherSource is returned when the standby has the keys of another cluster than the archive's.
	ErrOtherSource = errors.New("the archive is of another cluster than the standby's data")

	errPromoted = errors.New("the standby was promoted")
	errSealed   = errors.New(`a promotion has begun: if it was interrupted, run "ringkv standby promote" again`)
	errMoved    = fmt.Errorf("%w: another command has changed the standby", api.ErrConflict)
)

// StandbyCluster is what the follower of a standby needs of the Go SDK's client.
type StandbyCluster interface {
	Cluster(ctx context.Context) (api.Cluster, error)
	List(ctx context.Context, opts client.ListOptions) iter.Seq2[client.Item, error]
	Standby(ctx context.Context) (api.Standby, error)
	StandbyProgress(ctx context.Context) (api.Standby, error)
	LoadStandby(ctx context.Context, step api.StandbyStep, body io.Reader) (api.Standby, error)
	ReportStandby(ctx context.Context, maxLag time.Duration, problem string) error
	PromoteStandby(ctx context.Context, at string, p api.Promotion) (api.Standby, error)
}

// StandbyConfig is what RunStandby and Promote need.
type StandbyConfig struct {
	Cluster StandbyCluster
	Target  Target
	Key     *Key // nil: no encryption
	Logger  *slog.Logger
}

// requestError is the failure of a request to the standby, as opposed to one of the archive.
type requestError struct{ error }

func (e requestError) Unwrap() error { return e.error }

// standby loads the restore points of a feed into a cluster. All lasting state is in that cluster. One goroutine owns it.
type standby struct {
	StandbyConfig
	feed *feed // at the restore point of state.Applied, if there is one

	state api.Standby // the cluster's last response
	asked time.Time   // when that arrived
}

// ask reads the state of the cluster. It asks all partitions only for counts, or to tell whether a promotion or an undo is complete.
func (s *standby) ask(ctx context.Context, counts bool) error {
	state, err := s.Cluster.StandbyProgress(ctx)
	if err == nil && (counts || state.State != api.StandbyFollowing) {
		state, err = s.Cluster.Standby(ctx)
	}
	if err != nil {
		return requestError{err}
	}
	s.state, s.asked = state, time.Now()
	return nil
}

// open returns the ID of the archive's cluster. It refuses an archive that the standby's data has not come from.
func (s *standby) open(ctx context.Context) (source string, err error) {
	source, err = s.feed.openLabel(ctx, s.Target, s.Key)
	loaded := cmp.Or(s.state.Applied, s.state.Applying)
	if err != nil || loaded == nil {
		return source, err
	}
	c, err := parseCursor(loaded.Cursor)
	if err != nil {
		return "", fmt.Errorf("%w: another program or a newer build of ringkv has loaded it", ErrOtherSource)
	}
	if c.cluster != source {
		return "", fmt.Errorf("%w: %v is of cluster %s, and the data of cluster %s. Check TARGET and --node. %s",
			ErrOtherSource, s.Target, source, c.cluster, RebuildAdvice)
	}
	return source, nil
}

// applied returns the standby's restore point; the zero cursor if it has none, or one that open refuses.
func (s *standby) applied() cursor {
	c, _ := parseCursor(cursorOf(s.state.Applied))
	return c
}

// send implements stepTaker.
func (s *standby) send(ctx context.Context, from uint64, to api.StandbyPoint, write bodyWriter) error {
	if from != s.applied().file.Number { // nodes only compare cursors, so they would take a step that lacks the changes in between
		panic(fmt.Sprintf("the feed is at restore point %d, and the standby at %d", from, s.applied().file.Number))
	}
	step := api.StandbyStep{From: cursorOf(s.state.Applied), To: to}
	body, w := io.Pipe()
	writing, stop := context.WithCancel(ctx)
	written := make(chan error, 1)
	go func() {
		err := write(writing, w)
		written <- err
		w.CloseWithError(err)
	}()
	state, err := s.Cluster.LoadStandby(ctx, step, body)
	stop()
	_ = body.Close()
	failed := <-written
	switch {
	case err == nil && cursorOf(state.Applied) != to.Cursor:
		return errMoved
	case err == nil:
		s.state, s.asked = state, time.Now()
		return nil
	case errors.Is(err, api.ErrNotEmpty):
		return notEmpty(err)
	case failed != nil && !errors.Is(failed, io.ErrClosedPipe) && !errors.Is(failed, context.Canceled):
		err = failed // the next attempt verifies the files again
	}
	return requestError{fmt.Errorf("load restore point %s: %w", FormatTime(to.Time), err)}
}

// runner is the state of RunStandby.
type runner struct {
	standby
	maxLag   time.Duration
	failures failureLog
	began    bool      // the cluster was a standby during this run
	upToDate bool      // the standby has reached the archive's newest restore point during this run
	countAt  time.Time // of the next comparison
	differs  string    // the result of the last comparison
	servedAt time.Time // of the last restore point without a suspension; zero if this run has seen none
	reported string    // the last problem
}

// RunStandby makes an empty cluster a standby, and keeps it up to date. It returns nil when ctx ends, and after a promotion. The cluster
// warns if its data is older than maxLag. RunStandby retries whatever fails, unless no retry can succeed: ErrStandbyLost, ErrNoStandby,
// ErrOtherSource, ErrEnded, a damaged archive, the errors of Open, and refused credentials. It never deletes a standby's keys for that.
func RunStandby(ctx context.Context, cfg StandbyConfig, maxLag time.Duration) (err error) {
	r := &runner{standby: standby{StandbyConfig: cfg}, maxLag: maxLag}
	if r.feed, err = newStepFeed(stepper{standby: r, log: cfg.Logger}, true); err != nil {
		return err
	}
	r.failures = failureLog{log: cfg.Logger, failed: "the standby was not updated", recovered: "the standby is updated again"}
	for {
		err := withoutFile(ctx, r.takeSteps(ctx))
		pause := conflictPause
		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // the end of ctx is the regular end of a follower
		case errors.Is(err, errPromoted):
			cfg.Logger.Info("the standby was promoted, so there is nothing to follow")
			return nil
		case errors.Is(err, api.ErrConflict):
			r.began = true // an undo during the first load must not start another
		case endsStandby(err):
			return err
		default:
			r.failures.note(ctx, err)
			_ = r.report(ctx, false) // the next failure retries it
			pause = min(r.failures.pause(pollEvery), askEvery)
		}
		routine.Sleep(ctx, pause)
	}
}

// endsStandby reports whether an error is permanent.
func endsStandby(err error) bool {
	if errors.As(err, new(requestError)) {
		return errors.Is(err, api.ErrUnauthorized) || errors.Is(err, api.ErrForbidden) || errors.Is(err, api.ErrInvalid)
	}
	return isLasting(err)
}

// takeSteps reads the state of the standby, and takes steps until one fails.
func (r *runner) takeSteps(ctx context.Context) error {
	if err := r.ask(ctx, false); err != nil {
		return err
	}
	source, err := r.open(ctx)
	if err != nil && (r.state.State != api.StandbyPromoted || errors.Is(err, ErrOtherSource)) { // after a promotion the archive may be gone
		return err
	}
	if err := r.admit(ctx, source); err != nil {
		return err
	}
	if err := r.feed.seek(ctx, r.applied(), cursorOf(r.state.Applying)); err != nil {
		return err
	}
	for {
		if err := r.inspect(ctx); err != nil {
			return err
		}
		before := r.state.Applied
		err := r.feed.advance(ctx)
		idle := errors.As(err, new(noStepError))
		if idle {
			if before != nil && !r.upToDate {
				r.upToDate = true
				r.Logger.Info("the standby follows the archive", "target", r.Target.String(), "restore_point", FormatTime(before.Time))
			}
			err = r.feed.waitForStep(ctx, err)
		}
		r.began = r.began || r.state.Applied != nil
		if r.state.Applied != before || idle && err == nil {
			r.failures.note(ctx, nil)
		}
		if err != nil {
			return err
		}
	}
}

// admit returns nil if the cluster takes steps.
func (r *runner) admit(ctx context.Context, source string) error {
	switch state := r.state.State; {
	case state == api.StandbyFollowing:
		r.began = true
		return nil
	case state == api.StandbyPromoted:
		return errPromoted
	case state == api.StandbyPromoting:
		return requestError{errSealed}
	case state != api.StandbyNone:
		return fmt.Errorf(`%w. If the source and its archive are lost, stop the nodes now, and save the keys that are left with `+
			`"ringkv salvage". Otherwise let "ringkv restore --undo" finish, or run that again`, ErrGivenUp)
	case r.began:
		return ErrGivenUp
	}
	cluster, err := r.Cluster.Cluster(ctx)
	if err != nil {
		return requestError{err}
	}
	if cluster.ClusterID == source {
		return fmt.Errorf("%w: it is the source of this archive. Give --node the nodes of a new cluster", ErrNoStandby)
	}
	// The first load is refused too, but only after a check of the archive that may take hours. So this listing may fail.
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	for _, err := range r.Cluster.List(ctx, client.ListOptions{KeysOnly: true, Limit: 1}) {
		if err == nil {
			return notEmpty(api.ErrNotEmpty)
		}
	}
	return nil
}

func notEmpty(refusal error) error {
	return fmt.Errorf("%w, and cannot become one: %v\nGive --node the nodes of a new cluster without keys", ErrNoStandby, refusal)
}

// inspect notices a promotion while there are no steps, compares the counts when that is due, and keeps health informed.
func (r *runner) inspect(ctx context.Context) error {
	at, found := r.feed.current()
	if found && at.suspension == "" {
		r.servedAt = time.Now().Add(-max(time.Since(at.Time), 0))
	}
	known, countDue := r.state, !time.Now().Before(r.countAt)
	if countDue || time.Since(r.asked) >= askEvery {
		if err := r.ask(ctx, countDue); err != nil {
			return err
		}
	}
	if r.state.State != known.State || cursorOf(r.state.Applied) != cursorOf(known.Applied) {
		return errMoved
	}
	if countDue {
		r.countAt = time.Now().Add(countEvery)
	}
	if countDue && found && !at.Full { // a full backup takes too long to read
		r.compareCounts(ctx)
	}
	return r.report(ctx, countDue)
}

// compareCounts sets differs, unless a step is under way or the file is unreadable.
func (r *runner) compareCounts(ctx context.Context) {
	want, err := r.feed.contents(ctx)
	switch got := r.state.Counts; {
	case err != nil || got == nil || !got.Exact:
	case got.Keys == want.Keys && got.Bytes == want.Bytes:
		r.differs = ""
	default:
		r.differs = fmt.Sprintf("it has %d keys of %d bytes,%s%d of %d", got.Keys, got.Bytes, standbys.CountsDiffer, want.Keys, want.Bytes)
	}
}

// problem returns what health should warn of. The idle files of a suspended source keep the standby's age low, even if all clients have
// moved to another site.
func (r *runner) problem() string {
	switch at, _ := r.feed.current(); {
	case at.suspension != "" && time.Since(r.servedAt) > r.maxLag:
		return standbys.SourceSuspended + ". If another site has taken over, this standby lacks all writes since then"
	case r.differs == "" && r.failures.count >= lastingAttempts && r.failures.lasted() > r.maxLag:
		return "its loader cannot load restore points"
	}
	return r.differs
}

// report tells health of the problem, if that has changed or a report is due. A follower that has not found the file of the standby's
// restore point stays silent, because it would erase what an earlier one has reported.
func (r *runner) report(ctx context.Context, due bool) error {
	problem := r.problem()
	if _, found := r.feed.current(); !found && r.state.Applied != nil || !due && problem == r.reported {
		return nil
	}
	if err := r.Cluster.ReportStandby(ctx, r.maxLag, problem); err != nil {
		return requestError{err}
	}
	r.reported = problem
	if problem != "" {
		r.Logger.Error("the standby has a problem", "problem", problem)
	}
	return nil
}

func cursorOf(p *api.StandbyPoint) string {
	if p == nil {
		return ""
	}
	return p.Cursor
}
