package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api"
	standbys "github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// conflictsToWarn is after how many lost races with a follower a promotion advises to stop it.
	conflictsToWarn = 20
	// retryFor is how long a promotion retries refusals without making progress.
	retryFor = time.Minute
)

// ErrResumed is returned when the archive shows that the source has taken writes again after the suspension of a switchover.
var ErrResumed = errors.New("the source was resumed after that suspension")

// PromoteOptions are the options of a promotion.
type PromoteOptions struct {
	DryRun bool // load the remaining steps and make all checks, but do not promote
	Force  bool // in a failover, promote even if the counts differ, or the archive is damaged or lost
	// WithoutArchive promotes the standby as it is, in a failover. It needs no Target.
	WithoutArchive bool

	// Only Switchover sets the next three. Without its record at the source, a restore point with the suspension may still lack writes.
	Source     string // the ID of the cluster that the archive must be of
	Suspension string // the ID of a suspension that the newest restore point must carry
	// BeforeSwitchover makes a DryRun also wait for a new restore point, and refuse what only a failover accepts.
	BeforeSwitchover bool

	// Confirm, if set, is called after all checks. An error ends the command before the seal. The promotion may take a later restore point.
	Confirm func(Promoted) error
}

// Promoted is the result of a promotion.
type Promoted struct {
	At           File          // the restore point; only Number and Time are set
	Age          time.Duration // of At, and at least the time since it was loaded
	Suspension   string        // the ID that At carries, if that is known
	Keys         uint64        // of the restore point; 0 if Already
	FirstVersion api.Version   // 0 before the seal
	Unloadable   error         // why the archive's newest files cannot be restored, so that their writes are lost; nil if there are none
	Already      bool          // the promotion was complete before this call
}

// promoter is the state of Promote.
type promoter struct {
	standby
	PromoteOptions

	// A dry run before a switchover waits for a restore point after newestAtStart. Both fields outlast a failed attempt.
	newestAtStart cursor
	waitUntil     time.Time

	// caughtUp says that an attempt has got as far as the seal. Later restore points are then no progress: a standby that lacks a partition
	// still loads those that change no key, and a suspended source would wait for it for ever.
	caughtUp bool
}

// Promote loads the remaining steps of a standby, and promotes it. A follower may run meanwhile. After any error it may be called again.
// Errors: those of RunStandby and Confirm, ErrResumed, api.ErrConditionFailed if the counts differ, and those of any request.
func Promote(ctx context.Context, cfg StandbyConfig, opts PromoteOptions) (_ Promoted, err error) {
	p := &promoter{standby: standby{StandbyConfig: cfg}, PromoteOptions: opts}
	steps := stepper{
		standby: p, log: cfg.Logger, promotes: true,
		wanted: opts.Suspension, wantedSince: time.Now(), logAt: time.Now().Add(progressEvery),
	}
	if p.feed, err = newStepFeed(steps, opts.Suspension != ""); err != nil {
		return Promoted{}, err
	}
	refusals := failureLog{log: cfg.Logger, failed: "the promotion will be retried", recovered: "the promotion goes on"}
	for conflicts := 0; ; {
		before, caughtUp := p.applied(), p.caughtUp
		result, err := p.attempt(ctx)
		if p.applied() != before && !caughtUp || err == nil {
			refusals.note(ctx, nil)
		}
		switch {
		case errors.Is(err, api.ErrConflict) && ctx.Err() == nil:
			conflicts++
			if conflicts == conflictsToWarn {
				cfg.Logger.Warn(`a loader keeps loading newer restore points: if this lasts, stop "ringkv standby run"`)
			}
			routine.Sleep(ctx, conflictPause)
		case isRetryable(err) && ctx.Err() == nil && !p.asked.IsZero() && refusals.lasted() < retryFor: // a wrong --node fails at once
			refusals.note(ctx, err)
			routine.Sleep(ctx, min(refusals.pause(conflictPause), pollEvery))
		case err != nil:
			return Promoted{}, withoutFile(ctx, err)
		case p.Confirm == nil || p.DryRun || result.Already:
			return result, nil
		default:
			if err := p.Confirm(result); err != nil {
				return Promoted{}, err
			}
			p.Confirm, p.feed.wantedSince = nil, time.Now()
		}
	}
}

func isRetryable(err error) bool {
	return errors.Is(err, api.ErrOverloaded) || errors.Is(err, api.ErrUnavailable) || errors.Is(err, api.ErrUnknownOutcome) ||
		errors.Is(err, api.ErrTooManyRequests)
}

// attempt promotes the standby, unless a follower moves it meanwhile. Before the confirmation it only makes the checks.
func (p *promoter) attempt(ctx context.Context) (Promoted, error) {
	if err := p.ask(ctx, false); err != nil {
		return Promoted{}, err
	}
	already := p.state.State == api.StandbyPromoted
	switch {
	case p.BeforeSwitchover && already:
		return Promoted{}, fmt.Errorf("%w: it has been promoted. Check that --from names the source, and --node the standby", ErrNoStandby)
	case p.BeforeSwitchover && p.state.State == api.StandbyPromoting:
		return Promoted{}, fmt.Errorf("%w: its promotion has begun. Check --node", ErrNoStandby)
	case already, p.state.State == api.StandbyPromoting:
		p.Confirm = nil
	case p.Source != "" && p.state.State != api.StandbyFollowing:
		return Promoted{}, fmt.Errorf("%w: check that --from names the source, and --node the standby", ErrNoStandby)
	case p.state.State != api.StandbyFollowing || p.state.Applied == nil && p.state.Applying == nil:
		return Promoted{}, fmt.Errorf(`%w: check --node. For a new cluster, use "ringkv restore TARGET --at latest"`, ErrNoStandby)
	}
	request, err := p.prepare(ctx)
	switch {
	case err == nil, p.BeforeSwitchover:
	case !already:
		request, err = p.afterFailure(ctx, err)
	case p.Suspension == "" && !errors.Is(err, ErrOtherSource):
		err = nil // the archive is not needed any more
	}
	if err != nil {
		return Promoted{}, err
	}
	at, _ := p.feed.current()
	result := Promoted{At: p.applied().file, Suspension: at.suspension, Keys: request.Keys, FirstVersion: p.state.FirstVersion, Already: already}
	result.Age = p.age()
	if already {
		return result, nil
	}
	if p.Source == "" { // a switchover waits for all writes
		result.Unloadable = p.feed.unloadable
	}
	if p.Source == "" && p.state.State == api.StandbyFollowing { // a switchover asks the source itself
		if err := p.checkSuspension(ctx, &at); err != nil {
			return Promoted{}, err
		}
	}
	p.caughtUp = true
	result.FirstVersion, err = p.seal(ctx, request)
	return result, err
}

// checkSuspension refuses a failover if the archive shows that a switchover has chosen another standby.
func (p *promoter) checkSuspension(ctx context.Context, at *point) error {
	if at.successor == "" {
		if at.suspension != "" && p.Suspension == "" {
			p.Logger.Warn("the source is suspended: if another site has taken over, this standby lacks all writes since then", "suspension", at.suspension)
		}
		return nil
	}
	own, err := p.Cluster.Cluster(ctx)
	switch {
	case err != nil || own.ClusterID == at.successor:
		return err
	case !p.Force:
		return fmt.Errorf("a switchover has chosen cluster %s to take over from the source, so this standby lacks all writes since then. "+
			"Rebuild it from the archive of that cluster. Only if that cluster is stopped for good and has no archive, add --force", at.successor)
	}
	p.Logger.Warn("--force waives the switchover to another cluster, whose writes this standby lacks", "cluster", at.successor)
	return nil
}

// age returns the age of the standby's restore point, and at least the time since it was loaded.
func (p *promoter) age() time.Duration {
	return max(time.Since(p.state.Applied.Time), time.Duration(p.state.AgeMs)*time.Millisecond)
}

// checkSwitchover returns why a switchover would not complete, although a failover would. The standby has the newest restore point.
// A suspension arrives in a new restore point, and only the arrival of another one shows that the archiver runs and no gap is open.
func (p *promoter) checkSwitchover(ctx context.Context) error {
	const remedy = "A switchover would wait for the archiver while no site serves clients. Start the archiver, or fix what it logs"
	f := p.feed
	if p.waitUntil.IsZero() {
		p.newestAtStart = p.applied()
		p.waitUntil = time.Now().Add(f.maxLag)
		p.Logger.Info("waiting for a new restore point, which shows that a suspension would arrive", "at_most", f.maxLag)
	}
	for f.end == 0 && p.applied() == p.newestAtStart {
		err := f.advance(ctx)
		if idle, isIdle := errors.AsType[noStepError](err); isIdle {
			if time.Now().After(p.waitUntil) {
				return fmt.Errorf("no new restore point has arrived within the archive's --max-lag of %v: %v\n%s", f.maxLag, idle, remedy)
			}
			err = f.wait(ctx, idle)
		}
		if err != nil {
			return err
		}
	}
	switch {
	case f.end > 0:
		return fmt.Errorf("%w, so no suspension would reach it. Check TARGET", ErrEnded)
	case p.age() > f.maxLag: // the target may be a copy whose files arrive late
		return fmt.Errorf("the archive's newest restore point is %v old, which exceeds its --max-lag of %v. A suspension would arrive as late, "+
			"while no site serves clients. Check the archiver, and whatever copies its files", p.age().Round(time.Second), f.maxLag)
	}
	return nil
}

// prepare brings the standby to the newest restore point, unless it is sealed. It returns what the promotion needs of that restore point.
func (p *promoter) prepare(ctx context.Context) (api.Promotion, error) {
	if p.WithoutArchive {
		return p.asItIs(ctx)
	}
	source, err := p.open(ctx)
	if err != nil {
		return api.Promotion{}, err
	}
	if p.Source != "" && p.Source != source {
		return api.Promotion{}, fmt.Errorf("%v is the archive of cluster %s, but --from names cluster %s", p.Target, source, p.Source)
	}
	if err := p.feed.seek(ctx, p.applied(), cursorOf(p.state.Applying)); err != nil {
		return api.Promotion{}, err
	}
	if p.state.State != api.StandbyFollowing {
		if at, known := p.feed.current(); known && p.Suspension != "" && at.suspension != p.Suspension {
			return api.Promotion{}, fmt.Errorf("an earlier command has promoted restore point %s, which does not carry suspension %s, "+
				`so writes may be lost. If it was interrupted, finish it with "ringkv standby promote"`, describe(at.File), p.Suspension)
		}
		return p.feed.promotion(ctx)
	}
	if err := p.feed.reachNewest(ctx); err != nil {
		return api.Promotion{}, err
	}
	if p.BeforeSwitchover {
		if err := p.checkSwitchover(ctx); err != nil {
			return api.Promotion{}, err
		}
	}
	if p.feed.isPastEnd() {
		if !p.Force {
			return api.Promotion{}, fmt.Errorf("%w. The standby's restore point is after the end in %s, and may be torn. "+
				"Restore the archive into a new cluster, or add --force", ErrEnded, endedName)
		}
		p.Logger.Warn("--force waives the end of the archive: the standby's restore point is after it, and may be torn")
	}
	return p.feed.promotion(ctx)
}

// afterFailure names the way out if the archive cannot bring a failover further. The standby may be the only copy then. Force takes that
// way only if files are damaged or gone: an unreachable archive may return, with later writes.
func (p *promoter) afterFailure(ctx context.Context, cause error) (api.Promotion, error) {
	if p.WithoutArchive || errors.Is(cause, api.ErrConflict) || errors.Is(cause, ErrOtherSource) || errors.Is(cause, ErrEnded) || p.Suspension != "" {
		return api.Promotion{}, cause
	}
	if errors.As(cause, new(requestError)) && !isTargetError(cause) && !isArchiveLoss(cause) { // the standby has failed, not the archive
		return api.Promotion{}, cause
	}
	if errors.As(cause, new(requestError)) || p.state.Applied == nil || p.state.Applying != nil { // a step has begun
		return api.Promotion{}, fmt.Errorf("%w\n%v", cause, p.halfLoaded())
	}
	at := FormatTime(p.state.Applied.Time)
	switch {
	case !isArchiveLoss(cause):
		return api.Promotion{}, fmt.Errorf("%w\nIf that cannot be fixed, --without-archive in place of TARGET promotes the standby as it is, at %s", cause, at)
	case !p.Force:
		return api.Promotion{}, fmt.Errorf("%w\nIf TARGET is right and cannot be repaired, --force promotes the standby as it is, at %s. "+
			"So does --without-archive in place of TARGET, which never keeps the access tokens", cause, at)
	}
	p.Logger.Warn("--force waives the rest of the archive, and takes the standby as it is", "restore_point", at, "error", cause)
	if request, err := p.feed.promotion(ctx); !isArchiveLoss(err) {
		return request, err
	}
	return p.asItIs(ctx)
}

// isArchiveLoss reports whether an error says that files are damaged or gone. An unreachable target and a wrong key do not.
func isArchiveLoss(err error) bool {
	return errors.Is(err, ErrStandbyLost) || errors.Is(err, ErrNoArchive) || errors.Is(err, ErrBadLabel) || errors.Is(err, ErrMismatch) ||
		errors.As(err, new(*FileError)) && isDueToFiles(err) && !errors.Is(err, ErrWrongKey)
}

// halfLoaded names the ways out of a step that has begun and is not complete.
func (p *promoter) halfLoaded() error {
	const retry = `If "ringkv standby run" is loading it, or the archive can be reached again, try again`
	if p.state.Applied == nil {
		return fmt.Errorf(`the first restore point is half loaded, so the standby has only a part of the keys. %s. If the archive is lost for good, `+
			`stop the standby's nodes, and save that part with "ringkv salvage". Its transactions may be torn`, retry)
	}
	return fmt.Errorf("a step is half loaded, so the standby has a mix of two restore points. %s. %s", retry, standbys.SalvageAdvice)
}

// asItIs returns a promotion that needs no file. The nodes have the highest version of the last step.
func (p *promoter) asItIs(ctx context.Context) (api.Promotion, error) {
	if p.state.Applying != nil || p.state.Applied == nil {
		return api.Promotion{}, p.halfLoaded()
	}
	if p.state.State != api.StandbyPromoted {
		p.Logger.Warn("the source's access tokens are lost without the archive, and the counts of keys are not compared: create new tokens")
	}
	state, err := p.Cluster.Standby(ctx)
	return api.Promotion{Keys: cmp.Or(state.Counts, new(api.StandbyCounts)).Keys, Created: p.state.Applied.Time, Force: true}, err
}

// seal sends the promotion, and returns the first new version. It adds Force only after a refusal, which says how the counts differ.
func (p *promoter) seal(ctx context.Context, request api.Promotion) (api.Version, error) {
	at := p.state.Applied.Cursor
	request.DryRun = p.DryRun || p.Confirm != nil
	state, err := p.Cluster.PromoteStandby(ctx, at, request)
	if errors.Is(err, api.ErrConditionFailed) {
		if p.Source != "" {
			return 0, fmt.Errorf("%w\n%s", err, RebuildAdvice)
		}
		if !p.Force {
			return 0, fmt.Errorf("%w\nRestore the archive into a new cluster, or add --force to promote these keys anyway", err)
		}
		p.Logger.Warn("--force waives the counts of keys: the standby differs from its restore point", "error", err)
		request.Force = true
		state, err = p.Cluster.PromoteStandby(ctx, at, request)
	}
	return state.FirstVersion, err
}
