package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
)

// switchoverPoll replaces pollEvery while a promotion waits for a suspension.
const switchoverPoll = 200 * time.Millisecond

// reachNewest loads steps up to the newest restore point. In a switchover it waits until that carries the suspension.
func (f *feed) reachNewest(ctx context.Context) error {
	polledAt := f.at.Name
	f.unloadable = nil
	f.passed = f.passed || f.at.suspension == f.wanted
	for reached := false; !reached; {
		f.hurry()
		err := f.advance(ctx)
		switch idle, isIdle := errors.AsType[noStepError](err); {
		case isIdle && f.wanted != "" && f.at.Name != polledAt: // the source may have been resumed during the steps
			polledAt, err = f.at.Name, f.poll(ctx)
		case isIdle:
			reached, err = f.passLastFiles(ctx, idle)
		}
		if err != nil {
			return err
		}
	}
	if len(f.ahead) > 0 && f.ahead[0].Number == f.at.Number {
		return f.failed[f.ahead[0].named().Name] // the standby's file may have a token that this one has revoked
	}
	return nil
}

// hurry shortens the next wait, because neither site serves clients during a switchover. A follower would wait --max-lag for a late file.
func (f *feed) hurry() {
	f.pollAt = time.Now().Add(switchoverPoll)
	if f.doubt == suspected && f.hasLaterBackup() {
		f.listAt = time.Now()
	}
}

// passLastFiles goes on where a follower would wait, and reports whether the standby is where it should be promoted.
func (f *feed) passLastFiles(ctx context.Context, idle noStepError) (reached bool, err error) {
	if f.wanted == "" && !f.listed { // after a jump of the archiver's clock, only a full listing shows the newest files
		f.listed = true
		return false, f.list(ctx)
	}
	hasLaterBackup := f.hasLaterBackup()
	if f.wanted != "" {
		arrived, err := f.hasSuspensionArrived(ctx)
		if err != nil {
			return false, err
		}
		if !arrived || f.at.suspension != f.wanted && !hasLaterBackup {
			if err := f.checkPatience(idle); err != nil {
				return false, err
			}
			return false, f.wait(ctx, idle)
		}
	}
	switch {
	case hasLaterBackup && f.archive.Catalog == nil: // the listing may show a new archive, so advance must see it first
		return false, f.relist(ctx)
	case hasLaterBackup:
		return false, f.loadNewest(ctx, errors.New("the archive's last full backup has vanished: run the command again"))
	case !errors.Is(idle.error, errNoNewFile):
		f.unloadable = idle.error
	}
	return true, nil
}

// checkPatience ends a switchover that has to wait later than --max-lag after the suspension, because neither site serves clients
// meanwhile. It limits no loading.
func (f *feed) checkPatience(cause error) error {
	if f.wanted == "" || time.Since(f.wantedSince) <= f.maxLag {
		return nil
	}
	return fmt.Errorf("the source's last writes have not arrived within the archive's --max-lag of %v: %v", f.maxLag, cause)
}

func (f *feed) hasLaterBackup() bool {
	return slices.ContainsFunc(f.later(), func(file File) bool { return file.Full && file.Number <= f.limit() })
}

// hasSuspensionArrived reports whether the archive's newest file carries the wanted suspension.
func (f *feed) hasSuspensionArrived(ctx context.Context) (arrived bool, err error) {
	if f.end > 0 {
		return false, fmt.Errorf("%w, so it cannot show that no write is lost. Check TARGET", ErrEnded)
	}
	newest := f.at
	if later := f.later(); len(later) > 0 {
		if newest, err = f.readHeader(ctx, later[len(later)-1].named()); err != nil {
			return false, err
		}
	}
	switch {
	case newest.suspension == f.wanted:
		return true, nil
	case f.passed:
		return false, fmt.Errorf("%w: restore point %s does not carry it", ErrResumed, describe(newest.File))
	case time.Now().After(f.logAt):
		f.logAt = time.Now().Add(f.maxLag / 2)
		f.log.Info("waiting for a restore point that carries the suspension: the archiver must run",
			"suspension", f.wanted, "newest", FormatTime(newest.Time), "newest_carries", newest.suspension)
	}
	return false, nil
}

// isPastEnd reports whether the feed is beyond the end of an ended archive.
func (f *feed) isPastEnd() bool { return f.end > 0 && f.at.Number > f.end }

// promotion returns what a backup of the feed's restore point would have, as Moment.Write computes it.
func (f *feed) promotion(ctx context.Context) (api.Promotion, error) {
	if _, known := f.current(); !known {
		return api.Promotion{}, fmt.Errorf("%w: it lacks the restore point of the promotion, %s", ErrStandbyLost, describe(f.at.File))
	}
	want, err := f.contents(ctx)
	if err != nil {
		return api.Promotion{}, err
	}
	later, err := f.archive.hindsightOf(ctx, f.later())
	if err != nil {
		return api.Promotion{}, err
	}
	request := api.Promotion{Keys: want.Keys, Bytes: want.Bytes, Created: f.at.Time}
	request.HighestVersion = f.archive.raise(later.highest(f.at.manifest), f.at.Time)
	for _, t := range later.tokens(f.at.manifest) {
		request.Tokens = append(request.Tokens, api.PromotionToken(t))
	}
	return request, nil
}
