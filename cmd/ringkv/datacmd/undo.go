package datacmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

var errYesWithoutUndo = errors.New("--yes is only for --undo: leave it out")

// undoRestore cancels a restore, or gives a standby up. After the loss of the source and its archive, a standby is the only copy.
func (a *app) undoRestore(ctx context.Context, c *client.Client, yes bool) error {
	cluster, err := c.Cluster(ctx) // before the question, so that the answer applies to no other cluster
	if err != nil {
		return err
	}
	s, err := c.StandbyProgress(ctx)
	if err != nil {
		return err
	}
	if s.State != api.StandbyFollowing && s.State != api.StandbyPromoting {
		return c.GiveUpRestore(ctx)
	}
	if !yes && s.State == api.StandbyFollowing { // the cluster refuses once a promotion has begun
		a.Warn(fmt.Sprintf("this cluster is a standby with %s. If its source and the archive are lost, it has the only copy", standbyData(&s)))
		if err := a.Confirm(ctx, "Delete all its keys?"); err != nil {
			return err
		}
	}
	return c.GiveUpStandby(ctx, cluster.ClusterID)
}

func standbyData(s *api.Standby) string {
	if s.Applied == nil {
		return "a part of its first restore point"
	}
	return "the data of " + archive.FormatTime(s.Applied.Time)
}

// undoSuspension resumes the cluster. It has no connection to its standbys, so only the operator knows of a failover.
func (a *app) undoSuspension(ctx context.Context, c *client.Client, yes, force bool) error {
	if err := refuseStandby(ctx, c); err != nil {
		return err
	}
	if force {
		return c.ForceEndSuspension(ctx)
	}
	if !yes {
		a.Warn("if a standby has taken over in a failover, both clusters will take writes")
		if err := a.Confirm(ctx, "Resume this cluster?"); err != nil {
			return err
		}
	}
	err := c.EndSuspension(ctx)
	if errors.Is(err, api.ErrConflict) { // the record of a switchover is final, and cli.ExitConflict would invite a retry
		return &cli.CodedError{Code: cli.ExitError, Err: err}
	}
	return err
}

// refuseStandby fails for a standby, whose resume would succeed and leave the source suspended. Only partition 0 can tell. If a node says
// that it has no leader, the resume itself decides: it is forced, or its refusal names the way out.
func refuseStandby(ctx context.Context, c *client.Client) error {
	s, err := c.StandbyProgress(ctx)
	switch {
	case errors.As(err, new(*api.Problem)) && (errors.Is(err, api.ErrUnavailable) || errors.Is(err, api.ErrUnknownOutcome)):
		return nil
	case err == nil && s.State != api.StandbyNone && s.State != api.StandbyPromoted:
		return errors.New("this cluster is a standby, and is not suspended: give --node the nodes of the source")
	}
	return err
}
