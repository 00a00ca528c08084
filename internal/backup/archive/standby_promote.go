package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// conflictsToWarn is after how many lost races with a follower a promotion advises to stop it.
	conflictsToWarn = 20
	// switchoverPoll replaces pollEvery while a promotion waits for a suspension, because neither site serves clients then.
	switchoverPoll = 200 * time.Millisecond
)

// ErrResumed is returned when the archive shows that the source has taken writes again after the planned suspension.
var ErrResumed = errors.New("the source was resumed after that suspension")

// PromoteOptions are the flags of "ringkv standby promote".
type PromoteOptions struct {
	Planned string // the ID of a suspension that the newest restore point must carry; "" for a failover
	DryRun  bool   // load the remaining steps and make all checks, but do not promote
	Force   bool   // promote even if the counts differ; in a failover, even if the archive is damaged or lost
	// Confirm, if set, is called after all checks. An error ends the command before the seal. The promotion may take a later restore point.
	Confirm func(Promoted) error
}

// Promoted is the result of a promotion.
type Promoted struct {
	At           File        // the restore point; only Number and Time are set
	Keys         uint64      // of the restore point; 0 if Already
	FirstVersion api.Version // 0 before the seal
	Already      bool        // the promotion was complete before this call
}

// promoter is the state of Promote.
type promoter struct {
	*standby
	PromoteOptions
	listed bool      // all folders were listed once
	logAt  time.Time // when it logs that it waits for the suspension
}

// Promote loads the remaining steps of a standby, and promotes it. A follower may run meanwhile. After any error it may be called again.
// Errors: those of RunStandby and Confirm, ErrResumed, api.ErrConditionFailed if the counts differ, and those of any request.
func Promote(ctx context.Context, cfg StandbyConfig, opts PromoteOptions) (Promoted, error) {
	s, err := newStandby(cfg, opts.Planned != "")
	if err != nil {
		return Promoted{}, err
	}
	s.renewsToFulls = true
	p := &promoter{standby: s, PromoteOptions: opts, logAt: time.Now().Add(progressEvery)}
	for conflicts := 0; ; {
		result, err := p.attempt(ctx)
		switch {
		case errors.Is(err, api.ErrConflict) && ctx.Err() == nil:
			conflicts++
			if conflicts == conflictsToWarn {
				cfg.Logger.Warn(`a follower keeps loading newer restore points: if this lasts, stop "ringkv standby run"`)
			}
			routine.Sleep(ctx, conflictPause)
		case err != nil:
			return Promoted{}, withoutFile(ctx, err)
		case p.Confirm == nil || p.DryRun || result.Already:
			return result, nil
		default:
			if err := p.Confirm(result); err != nil {
				return Promoted{}, err
			}
			p.Confirm = nil
		}
	}
}

// attempt promotes the standby, unless a follower moves it meanwhile. Before the confirmation it only makes the checks.
func (p *promoter) attempt(ctx context.Context) (Promoted, error) {
	if err := p.ask(ctx, false); err != nil {
		return Promoted{}, err
	}
	already := p.state.State == api.StandbyPromoted
	switch {
	case already, p.state.State == api.StandbyPromoting:
		p.Confirm = nil
	case p.state.State != api.StandbyFollowing || p.state.Applied == nil && p.state.Applying == nil:
		return Promoted{}, fmt.Errorf(`%w: check --node. For a new cluster, use "ringkv restore TARGET --at latest"`, ErrNoStandby)
	}
	request, err := p.prepare(ctx)
	if err != nil && !already {
		request, err = p.withoutArchive(ctx, err)
	} else if isArchiveLoss(err) && p.Planned == "" {
		err = nil // there is nothing left to do
	}
	if err != nil {
		return Promoted{}, err
	}
	c, err := parseCursor(p.state.Applied.Cursor)
	if err != nil || already {
		return Promoted{At: c.file, FirstVersion: p.state.FirstVersion, Already: true}, err
	}
	result, err := p.seal(ctx, request)
	result.At = c.file
	return result, err
}

// prepare brings the standby to the newest restore point, unless it is sealed. It returns what the promotion needs of that restore point.
func (p *promoter) prepare(ctx context.Context) (api.Promotion, error) {
	f := p.feed
	if err := p.open(ctx); err != nil {
		return api.Promotion{}, err
	}
	if err := p.seek(ctx); err != nil {
		return api.Promotion{}, err
	}
	reach := p.reachNewest
	if p.state.State != api.StandbyFollowing {
		reach = p.findSealed
	}
	if err := reach(ctx); err != nil {
		return api.Promotion{}, err
	}
	if f.end > 0 && f.at.Number > f.end && !p.Force && p.state.State == api.StandbyFollowing {
		return api.Promotion{}, fmt.Errorf("%w. The standby's restore point is after the end in %s, and may be torn. "+
			"Restore the archive into a new cluster, or add --force", ErrEnded, endedName)
	}
	return p.request(ctx)
}

// findSealed finds the file of a promotion that has begun.
func (p *promoter) findSealed(ctx context.Context) error {
	f := p.feed
	if f.presence != present {
		if err := f.relist(ctx); err != nil {
			return err
		}
	}
	switch {
	case f.presence != present:
		return fmt.Errorf("%w: it lacks the restore point of the promotion, %s", ErrStandbyLost, describe(f.at.File))
	case p.Planned != "" && f.at.suspension != p.Planned:
		return fmt.Errorf("an earlier command has promoted restore point %s, which does not carry suspension %s, so writes may be lost. "+
			"If it was interrupted, finish it without --planned", describe(f.at.File), p.Planned)
	}
	return nil
}

// reachNewest loads steps up to the newest restore point. With Planned it waits until that carries the suspension.
func (p *promoter) reachNewest(ctx context.Context) error {
	f := p.feed
	for {
		p.suspensions[f.at.suspension] = true
		if f.doubt == suspected && p.hasLaterBackup() {
			f.listAt = time.Now() // a follower would wait --max-lag for a late file, but now neither site serves clients
		}
		err := p.advance(ctx)
		idle, isIdle := errors.AsType[noStepError](err)
		reached := false
		if isIdle {
			reached, err = p.passLastFiles(ctx, idle)
		}
		if err != nil {
			return err
		}
		if reached {
			return f.failed[p.lastRenewal().Name] // an earlier file may have a token that was revoked
		}
	}
}

// passLastFiles goes on where a follower would wait, and reports whether the standby is where it should be promoted.
func (p *promoter) passLastFiles(ctx context.Context, idle noStepError) (reached bool, err error) {
	f := p.feed
	if p.Planned == "" && !p.listed { // after a jump of the archiver's clock, only a full listing shows the newest files
		p.listed = true
		return false, p.list(ctx)
	}
	hasLaterBackup := p.hasLaterBackup()
	if p.Planned != "" {
		arrived, err := p.hasSuspensionArrived(ctx)
		if err != nil {
			return false, err
		}
		if !arrived || f.at.suspension != p.Planned && !hasLaterBackup {
			f.pollAt = time.Now().Add(switchoverPoll)
			return false, f.wait(ctx, idle)
		}
	}
	if hasLaterBackup {
		if err := p.list(ctx); err != nil {
			return false, err
		}
		return false, p.loadNewest(ctx, errors.New("the archive's last full backup has vanished: run the command again"))
	}
	if !errors.Is(idle.error, errNoNewFile) {
		p.Logger.Warn("the archive's newest files cannot be restored, so their writes are lost", "error", idle.error)
	}
	return true, nil
}

func (p *promoter) hasLaterBackup() bool {
	f := p.feed
	return slices.ContainsFunc(f.ahead, func(file File) bool {
		return file.Full && f.at.Number < file.Number && file.Number <= f.limit()
	})
}

// hasSuspensionArrived reports whether the archive's newest file carries the planned suspension.
func (p *promoter) hasSuspensionArrived(ctx context.Context) (arrived bool, err error) {
	f := p.feed
	if f.end > 0 {
		return false, fmt.Errorf("%w, so it cannot show that no write is lost. Check TARGET", ErrEnded)
	}
	newest := f.at
	if n := len(f.ahead); n > 0 && f.ahead[n-1].Number > f.at.Number {
		if newest, err = f.readHeader(ctx, f.ahead[n-1].named()); err != nil {
			return false, err
		}
	}
	switch {
	case newest.suspension == p.Planned:
		return true, nil
	case p.suspensions[p.Planned]:
		return false, fmt.Errorf(`%w: restore point %s does not carry it. Run "ringkv suspend" there again, and give --planned the new ID`,
			ErrResumed, describe(newest.File))
	case time.Now().After(p.logAt):
		p.logAt = time.Now().Add(f.maxLag / 2)
		p.Logger.Info("waiting for a restore point that carries the suspension", "planned", p.Planned,
			"newest", FormatTime(newest.Time), "newest_carries", newest.suspension)
	}
	return false, nil
}

// request returns what a backup of the feed's restore point would have, as Moment.Write computes it.
func (p *promoter) request(ctx context.Context) (api.Promotion, error) {
	f := p.feed
	if err := p.readManifest(ctx); err != nil {
		return api.Promotion{}, lostIfMissing(err)
	}
	later := slices.DeleteFunc(slices.Clone(f.ahead), func(file File) bool { return file.Number <= f.at.Number })
	highest, err := f.archive.highestOf(ctx, later)
	if err != nil {
		return api.Promotion{}, err
	}
	created, raise := f.archive.versionBase(f.at.Time)
	want := contentsOf(f.at.File, p.manifest)
	request := api.Promotion{Keys: want.Keys, Bytes: want.Bytes, HighestVersion: max(highest, p.manifest.HighestVersion) + raise, Created: created}
	for _, t := range p.manifest.Tokens {
		request.Tokens = append(request.Tokens, api.PromotionToken(t))
	}
	return request, nil
}

// isArchiveLoss reports whether an error says that files are damaged or gone. An unreachable target and a wrong key do not.
func isArchiveLoss(err error) bool {
	if errors.As(err, new(requestError)) || errors.Is(err, ErrWrongKey) {
		return false
	}
	return errors.Is(err, ErrStandbyLost) || errors.Is(err, ErrNoArchive) || errors.Is(err, ErrBadLabel) || errors.Is(err, ErrMismatch) ||
		errors.As(err, new(*FileError)) && isDueToFiles(err)
}

// withoutArchive lets Force promote a standby as it is, if the archive cannot bring it further. The standby may be the only copy then.
func (p *promoter) withoutArchive(ctx context.Context, cause error) (api.Promotion, error) {
	if !isArchiveLoss(cause) || p.Planned != "" || p.state.Applied == nil || p.state.Applying != nil {
		return api.Promotion{}, cause
	}
	at := FormatTime(p.state.Applied.Time)
	if !p.Force {
		return api.Promotion{}, fmt.Errorf("%w\nIf TARGET is right and cannot be repaired, --force promotes the standby as it is, at %s", cause, at)
	}
	p.Logger.Warn("--force takes the standby as it is", "restore_point", at, "error", cause)
	if f := p.feed; f.archive != nil && f.presence == present && f.at.position != nil {
		if request, err := p.request(ctx); !isArchiveLoss(err) {
			return request, err
		}
	}
	p.Logger.Warn("the source's access tokens are lost with the archive: create new ones")
	request := api.Promotion{Created: p.state.Applied.Time, Force: true} // the nodes have the highest version of the last step
	state, err := p.Cluster.Standby(ctx)
	if counts := state.Counts; counts != nil {
		request.Keys, request.Bytes = counts.Keys, counts.Bytes
	}
	return request, err
}

// seal sends the promotion. It adds Force only after a refusal, so that the operator learns how the counts differ.
func (p *promoter) seal(ctx context.Context, request api.Promotion) (Promoted, error) {
	at := p.state.Applied.Cursor
	request.DryRun = p.DryRun || p.Confirm != nil
	state, err := p.Cluster.PromoteStandby(ctx, at, request)
	if errors.Is(err, api.ErrConditionFailed) {
		if !p.Force {
			return Promoted{}, fmt.Errorf("%w\nRestore the archive into a new cluster, or add --force to promote these keys anyway", err)
		}
		p.Logger.Warn("the standby differs from its restore point", "error", err)
		request.Force = true
		state, err = p.Cluster.PromoteStandby(ctx, at, request)
	}
	return Promoted{Keys: request.Keys, FirstVersion: state.FirstVersion}, err
}
