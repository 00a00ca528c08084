package backups

import (
	"cmp"
	"context"
	"fmt"

	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// Promote lets clients use the standby. It reads no key: its cost is two log entries in each partition. It may be repeated after any
// error, and after a success. Errors: standby.ErrConflict, standby.ErrCountsDiffer, ErrBadBackup, and those of a write.
func (s *Standby) Promote(ctx context.Context, p *standby.Promotion) (standby.Status, error) {
	states, state, err := s.states(ctx)
	if err != nil {
		return standby.Status{}, err
	}
	status := statusOfAll(states, state)
	if err := checkPromotion(status, p); err != nil {
		return standby.Status{}, err
	}
	if status.State == standby.Promoted {
		return status, nil
	}
	floor, err := s.r.floor(max(p.HighestVersion, uint64(state.Standby.Revision)), p.Created)
	if err := cmp.Or(err, checkTokens(p.Tokens, p.RefuseTokens)); err != nil {
		return standby.Status{}, err
	}
	if p.DryRun {
		return status, nil
	}
	ctx = context.WithoutCancel(ctx) // a sealed standby can neither follow nor be undone. Each step has its own time limit
	sealed, err := s.r.step(ctx, decider, command.Restore{
		Step: command.StandbySeal, ID: uint64(state.Version),
		Standby: command.StandbyProgress{Applied: command.RestorePoint{Cursor: p.At}, Floor: floor},
	})
	if err != nil {
		return standby.Status{}, err
	}
	if err := s.finish(ctx, len(states), sealed, p); err != nil {
		return standby.Status{}, err
	}
	status = statusOf(sealed)
	status.State = standby.Promoted
	return status, nil
}

// checkPromotion returns why a standby must not be promoted, or nil. The seal repeats the checks of the restore point.
func checkPromotion(status standby.Status, p *standby.Promotion) error {
	switch counts := status.Counts; {
	case status.State == standby.None, status.State == standby.Undoing, status.Applied.Cursor != p.At, status.Applying.Cursor != "":
		return conflict(status)
	case status.State != standby.Following || p.Force: // after the seal, clients may have changed the counts
		return nil
	case !counts.Exact:
		return fmt.Errorf("%w: a step was under way while the keys were counted; try again", standby.ErrConflict)
	case counts.Keys != p.Keys || counts.Bytes != p.Bytes:
		return fmt.Errorf("%w: it has %d keys of %d bytes, and the source had %d of %d",
			standby.ErrCountsDiffer, counts.Keys, counts.Bytes, p.Keys, p.Bytes)
	}
	return nil
}

// finish stores the access tokens of a sealed standby, and lets clients in. All partitions get the floor of the first seal.
func (s *Standby) finish(ctx context.Context, partitions int, sealed command.Result, p *standby.Promotion) error {
	if isStandby(sealed) { // otherwise the tokens are stored, and an operator may have revoked some since
		if err := s.r.restoreTokens(ctx, p.Tokens); err != nil {
			return err
		}
		s.noteOrLog(ctx, expectedArchive, missingArchive())
	}
	return s.r.eachAfterDecider(ctx, partitions, func(ctx context.Context, p ring.PartitionID) error {
		_, err := s.r.step(ctx, p, command.Restore{Step: command.StandbyFinish, ID: uint64(sealed.Version), Revision: sealed.Standby.Floor})
		return err
	})
}
