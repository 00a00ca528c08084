package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"log/slog"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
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

var (
	// ErrStandbyLost is returned when the archive lacks a file that the standby needs to go on.
	ErrStandbyLost = errors.New("the standby cannot follow this archive any more")
	// ErrNoStandby is returned when the cluster is no standby, and cannot become one.
	ErrNoStandby = errors.New("the cluster is not a standby")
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
	zstd *backupfile.Compressor

	state api.Standby // the cluster's last response
	asked time.Time   // when that arrived

	manifest *backupfile.Manifest // of the feed's file; nil if that was not read
	// renewals are the later files with the feed's number, sorted. They have the same keys, but newer times and possibly other access
	// tokens. Only the last intact one is loaded.
	renewals      []File
	renewsToFulls bool // a renewal may be a full backup, which takes long to read

	suspensions map[string]bool // the IDs in the restore points that it has been at
}

func newStandby(cfg StandbyConfig, follow bool) (*standby, error) {
	s := &standby{StandbyConfig: cfg, suspensions: map[string]bool{}}
	warn := func(err error) { cfg.Logger.Warn("archive has a problem", "error", err) }
	s.feed = newFeed(Query{Follow: follow, Warn: warn}, func(*Event) error { return nil })
	s.feed.load, s.feed.dropped = s.loadFile, s.noteRenewal
	var err error
	s.zstd, err = backupfile.NewCompressor()
	return s, err
}

// ask reads the state of the cluster. It asks all partitions only for counts, or to tell whether a promotion or an undo is complete.
func (s *standby) ask(ctx context.Context, counts bool) error {
	state, err := s.Cluster.StandbyProgress(ctx)
	if err == nil && (counts || state.State != api.StandbyFollowing) {
		state, err = s.Cluster.Standby(ctx)
	}
	if errors.Is(err, api.ErrNoRoute) {
		return fmt.Errorf("%w, and its build cannot be one: upgrade its nodes (%v)", ErrNoStandby, err)
	}
	if err != nil {
		return requestError{err}
	}
	s.state, s.asked = state, time.Now()
	return nil
}

// open reads the archive's label, once. It lists no file, and refuses an archive that the standby's data has not come from.
func (s *standby) open(ctx context.Context) error {
	f := s.feed
	if f.archive == nil {
		a, err := open(ctx, s.Target, s.Key, func(context.Context, Target) (*Catalog, error) { return new(Catalog), nil })
		if err != nil {
			return err
		}
		f.archive, a.Catalog = a, nil
	}
	loaded := cmp.Or(s.state.Applied, s.state.Applying)
	if loaded == nil {
		return nil
	}
	c, err := parseCursor(loaded.Cursor)
	if err != nil {
		return fmt.Errorf("%w: another program or a newer build of ringkv has loaded it", ErrOtherSource)
	}
	if c.cluster != f.archive.label.Cluster {
		return fmt.Errorf("%w: %v is of cluster %s, and the data of cluster %s. Check TARGET and --node",
			ErrOtherSource, s.Target, f.archive.label.Cluster, c.cluster)
	}
	return nil
}

// seek moves the feed to the standby's restore point. It lists only the names from there on, so its time does not grow with the archive.
func (s *standby) seek(ctx context.Context) error {
	f := s.feed
	s.manifest, s.renewals = nil, nil
	if s.state.Applied == nil {
		return nil
	}
	c, err := parseCursor(s.state.Applied.Cursor)
	if err != nil {
		return err
	}
	f.ahead = nil
	if err := f.resume(ctx, c); err != nil {
		return err
	}
	f.newest = namePrefix(c.file)
	if err := f.poll(ctx); err != nil || f.presence != lost {
		return err
	}
	return f.relist(ctx) // it confirms the loss, so that a follower need not wait for the file
}

// runner is the state of RunStandby.
type runner struct {
	*standby
	maxLag   time.Duration
	failures failureLog
	began    bool      // the cluster was a standby during this run
	countAt  time.Time // of the next comparison; zero before the first report
	upToDate bool      // the standby has reached the archive's newest restore point during this run
}

// RunStandby makes an empty cluster a standby, and keeps it up to date. It returns nil when ctx ends, and after a promotion. The cluster
// warns if its data is older than maxLag. RunStandby retries whatever fails, unless no retry can succeed: ErrStandbyLost, ErrNoStandby,
// ErrOtherSource, ErrEnded, a damaged archive, the errors of Open, and refused credentials. It never deletes a standby's keys for that.
func RunStandby(ctx context.Context, cfg StandbyConfig, maxLag time.Duration) error {
	s, err := newStandby(cfg, true)
	if err != nil {
		return err
	}
	r := &runner{standby: s, maxLag: maxLag}
	r.failures = failureLog{log: cfg.Logger, failed: "the standby was not updated", recovered: "the standby is updated again"}
	for {
		err := withoutFile(ctx, r.follow(ctx))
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
	return isDueToFiles(err) || errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrInvalid)
}

// follow is takeSteps, but a promotion or an undo also ends its wait for an archive that is unreachable or gone.
func (r *runner) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r.feed.stalled = func() {
		if time.Since(r.asked) < askEvery {
			return
		}
		r.asked = time.Now()
		if state, err := r.Cluster.StandbyProgress(ctx); err == nil && state.State != r.state.State {
			cancel(errMoved)
		}
	}
	err := r.takeSteps(ctx)
	return cmp.Or(context.Cause(ctx), err)
}

// takeSteps reads the state of the standby, and takes steps until one fails.
func (r *runner) takeSteps(ctx context.Context) error {
	if err := r.ask(ctx, false); err != nil {
		return err
	}
	// After a promotion the archive may be gone.
	if err := r.open(ctx); err != nil && (r.state.State != api.StandbyPromoted || errors.Is(err, ErrOtherSource)) {
		return err
	}
	if err := r.admit(ctx); err != nil {
		return err
	}
	if err := r.seek(ctx); err != nil {
		return err
	}
	for {
		if err := r.inspect(ctx); err != nil {
			return err
		}
		before := r.state.Applied
		err := r.advance(ctx)
		if errors.As(err, new(noStepError)) {
			err = r.wait(ctx, err)
		}
		r.began = r.began || r.state.Applied != nil
		if r.state.Applied != before {
			r.failures.note(ctx, nil)
		}
		if err != nil {
			return err
		}
	}
}

// admit returns nil if the cluster takes steps.
func (r *runner) admit(ctx context.Context) error {
	switch state := r.state.State; {
	case state == api.StandbyFollowing:
		r.began = true
		return nil
	case state == api.StandbyPromoted:
		return errPromoted
	case state == api.StandbyPromoting:
		return requestError{errSealed}
	case state != api.StandbyNone:
		return fmt.Errorf(`%w: it is being given up. Let "ringkv restore --undo" finish, or run that again`, ErrNoStandby)
	case r.began:
		return fmt.Errorf("%w any more: it was given up", ErrNoStandby)
	}
	cluster, err := r.Cluster.Cluster(ctx)
	if err != nil {
		return requestError{err}
	}
	if cluster.ClusterID == r.feed.archive.label.Cluster {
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

// wait waits for a file, unless the archive has ended.
func (r *runner) wait(ctx context.Context, cause error) error {
	f := r.feed
	if f.end > 0 {
		return fmt.Errorf("%w, because its cluster was restored or rolled back to older data. The standby stays as it is. "+
			`To follow the new archive, give it up with "ringkv restore --undo" first`, ErrEnded)
	}
	if r.state.Applied == nil {
		f.warnOfSilence(cause)
		routine.Sleep(ctx, f.archive.listingPause())
		return ctx.Err()
	}
	if !r.upToDate {
		r.upToDate = true
		r.Logger.Info("the standby follows the archive", "target", r.Target.String(), "restore_point", FormatTime(f.at.Time))
	}
	return f.wait(ctx, cause)
}

// inspect notices a promotion while there are no steps, and compares the counts when that is due.
func (r *runner) inspect(ctx context.Context) error {
	countDue := !time.Now().Before(r.countAt)
	if !countDue && time.Since(r.asked) < askEvery {
		return nil
	}
	known := r.state
	if err := r.ask(ctx, countDue); err != nil {
		return err
	}
	if r.state.State != known.State || cursorOf(r.state.Applied) != cursorOf(known.Applied) {
		return errMoved
	}
	if !countDue {
		return nil
	}
	problem, compared := r.compareCounts(ctx)
	if compared || r.countAt.IsZero() {
		if err := r.Cluster.ReportStandby(ctx, r.maxLag, problem); err != nil {
			return requestError{err}
		}
	}
	r.countAt = time.Now().Add(countEvery)
	return nil
}

// compareCounts returns a problem for health if the standby has other counts than its restore point. It reads no full backup for that.
func (r *runner) compareCounts(ctx context.Context) (problem string, compared bool) {
	got, f := r.state.Counts, r.feed
	if r.state.Applied == nil || got == nil || !got.Exact || f.presence != present || f.at.Full && r.manifest == nil {
		return "", false
	}
	if r.readManifest(ctx) != nil {
		return "", false
	}
	want := contentsOf(f.at.File, r.manifest)
	if got.Keys == want.Keys && got.Bytes == want.Bytes {
		return "", true
	}
	problem = fmt.Sprintf("it has %d keys of %d bytes, but the source had %d of %d", got.Keys, got.Bytes, want.Keys, want.Bytes)
	r.Logger.Error("the standby differs from its restore point", "restore_point", FormatTime(f.at.Time), "problem", problem)
	return problem, true
}

// readManifest sets manifest, unless it is known.
func (s *standby) readManifest(ctx context.Context) (err error) {
	if s.manifest == nil {
		s.manifest, err = s.feed.archive.readManifest(ctx, s.feed.at.File)
	}
	return err
}

func cursorOf(p *api.StandbyPoint) string {
	if p == nil {
		return ""
	}
	return p.Cursor
}
