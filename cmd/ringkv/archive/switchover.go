package archive

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/routine"
)

// SourceCluster is what a switchover needs of the Go SDK's client of the source.
type SourceCluster interface {
	Cluster(ctx context.Context) (api.Cluster, error)
	Switchover(ctx context.Context) (api.Switchover, error)
	BeginSwitchover(ctx context.Context) (api.Switchover, error)
	RecordSuccessor(ctx context.Context, s api.Switchover) error
	CancelSwitchover(ctx context.Context) (api.Switchover, error)
}

// SourceError is the failure of a request to the source, as opposed to one to the standby.
type SourceError struct{ Err error }

func (e *SourceError) Error() string { return "the source: " + e.Err.Error() }
func (e *SourceError) Unwrap() error { return e.Err }

// SwitchoverError is the failure of a switchover that may have suspended the source.
type SwitchoverError struct {
	Cause error
	State string // says in whole sentences which cluster serves now, and what to do next
}

func (e *SwitchoverError) Error() string { return e.Cause.Error() + "\n" + e.State }

// Is takes the place of Unwrap. With --json, a node's problem document among the causes would be printed in place of State.
func (e *SwitchoverError) Is(target error) bool { return errors.Is(e.Cause, target) }

// switchover is the state of Switchover. All lasting state is in the two clusters.
type switchover struct {
	StandbyConfig
	source              SourceCluster
	sourceID, standbyID string
	recorded            bool // the source has confirmed that the standby is its successor
}

// Switchover lets a standby take over from its source, and loses no acknowledged write. With dryRun it only rehearses that. After any
// error it may be called again, also beside other calls for the same or another standby.
// Errors: a *SwitchoverError once the source may be suspended; before that a *SourceError, or those of Promote.
func Switchover(ctx context.Context, cfg StandbyConfig, source SourceCluster, dryRun bool) (Promoted, error) {
	s := &switchover{StandbyConfig: cfg, source: source}
	if err := s.identify(ctx); err != nil {
		return Promoted{}, err
	}
	suspended, err := s.isSuspended(ctx)
	if err != nil {
		return Promoted{}, err
	}
	if dryRun && suspended {
		s.Logger.Warn("the source is suspended: to finish an interrupted switchover, omit --dry-run")
	}
	if dryRun || !suspended { // the rehearsal waits for a restore point, which would prolong an outage
		rehearsed, err := Promote(ctx, cfg, PromoteOptions{Source: s.sourceID, DryRun: true, BeforeSwitchover: true})
		if dryRun || err != nil && !s.isOvertaken(ctx) {
			return rehearsed, err
		}
	}
	promoted, err := s.takeOver(ctx)
	if err != nil {
		if ctx.Err() != nil {
			err = fmt.Errorf("the switchover was interrupted: %w", err)
		}
		return Promoted{}, &SwitchoverError{Cause: err, State: s.cancel(context.WithoutCancel(ctx))}
	}
	return promoted, nil
}

// identify reads the IDs of both clusters, and refuses a source that could not record its successor.
func (s *switchover) identify(ctx context.Context) error {
	source, err := s.source.Cluster(ctx)
	if err != nil {
		return &SourceError{err}
	}
	standby, err := s.Cluster.Cluster(ctx)
	switch {
	case err != nil:
		return err
	case source.ClusterID == standby.ClusterID:
		return errors.New("--from and --node name the same cluster: give --from the nodes of the source, and --node those of the standby")
	case source.Upgrade != nil && feature.Level(source.Upgrade.Level) < feature.Switchovers:
		return fmt.Errorf(`%w: a switchover needs feature level %d, and the source is at %d. Upgrade the standby and then the source, `+
			`and run "ringkv upgrade finish" at each, in that order`, api.ErrUpgradePending, feature.Switchovers, source.Upgrade.Level)
	}
	s.sourceID, s.standbyID = source.ClusterID, standby.ClusterID
	return nil
}

// isSuspended asks the source, and fails if that has chosen another standby.
func (s *switchover) isSuspended(ctx context.Context) (bool, error) {
	state, err := s.source.Switchover(ctx)
	if err != nil {
		return false, &SourceError{err}
	}
	return state.Suspension != "", s.checkSuccessor(state)
}

func (s *switchover) checkSuccessor(state api.Switchover) error {
	if state.Successor == "" || state.Successor == s.standbyID {
		return nil
	}
	return fmt.Errorf("another switchover has chosen cluster %s, and --node names cluster %s. Only one standby may take over",
		state.Successor, s.standbyID)
}

// isOvertaken reports whether another command has recorded this standby meanwhile. Its promotion then fails the rehearsal.
func (s *switchover) isOvertaken(ctx context.Context) bool {
	state, err := s.source.Switchover(ctx)
	return err == nil && state.Successor == s.standbyID
}

// takeOver suspends the source, and promotes the standby. The record at the source comes after all checks, and before the seal.
func (s *switchover) takeOver(ctx context.Context) (Promoted, error) {
	var state api.Switchover
	err := s.askSource(ctx, func() (err error) {
		state, err = s.source.BeginSwitchover(context.WithoutCancel(ctx)) // an abandoned request could take effect after the cancellation
		return err
	})
	if err != nil {
		return Promoted{}, err
	}
	if err := s.checkSuccessor(state); err != nil {
		return Promoted{}, err
	}
	s.Logger.Info("the source is suspended", "suspension", state.Suspension)
	state.Successor = s.standbyID
	record := func(Promoted) error {
		err := s.askSource(ctx, func() error { return s.source.RecordSuccessor(ctx, state) })
		s.recorded = err == nil
		return err
	}
	promoted, err := Promote(ctx, s.StandbyConfig, PromoteOptions{Source: s.sourceID, Suspension: state.Suspension, Confirm: record})
	if err == nil && !s.recorded { // another command has sealed the standby, perhaps in a failover
		err = record(promoted)
	}
	return promoted, err
}

// askSource retries a request for a while, because neither site may be serving clients.
func (s *switchover) askSource(ctx context.Context, request func() error) error {
	refusals := failureLog{log: s.Logger, failed: "the request to the source will be retried", recovered: "the source has answered"}
	for {
		err := request()
		if err == nil {
			refusals.note(ctx, nil)
			return nil
		}
		if !isRetryable(err) || ctx.Err() != nil || refusals.lasted() >= retryFor {
			return &SourceError{err}
		}
		refusals.note(ctx, err)
		routine.Sleep(ctx, min(refusals.pause(conflictPause), pollEvery))
	}
}

// cancel resumes the source after a failure, if that is safe, and describes the result. The source decides, so it does no harm that
// the outcome of a record may be unknown.
func (s *switchover) cancel(ctx context.Context) string {
	const (
		again   = "To switch over, run this command again"
		chosen  = "The source stays suspended, because it has chosen this standby. " + again
		undoing = `"ringkv suspend --undo" at the source`
	)
	if s.recorded {
		return chosen
	}
	if s.isSealed(ctx) {
		return "The cluster in --node has been promoted, so this command does not resume the source. If a switchover has promoted it, " +
			"run this command again. After a failover, leave the source suspended. " +
			"If that cluster is not the source's standby, correct --node"
	}
	var state api.Switchover
	err := s.askSource(ctx, func() (err error) {
		state, err = s.source.CancelSwitchover(ctx)
		return err
	})
	switch {
	case err != nil:
		return fmt.Sprintf("The source may still be suspended (%v). %s, or give the switchover up with %s", err, again, undoing)
	case state.Suspension == "":
		return "The source serves clients, and nothing was promoted. " + again
	case state.Successor == s.standbyID:
		return chosen
	case state.Successor != "":
		return "This standby was not promoted. Use cluster " + state.Successor
	default:
		return `The source stays suspended, because "ringkv suspend" has asked for that. ` + again + ", or end the suspension with " + undoing
	}
}

// isSealed reports whether the standby says that a promotion has begun. The source does not know of one in a failover.
func (s *switchover) isSealed(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, askEvery)
	defer cancel()
	state, err := s.Cluster.StandbyProgress(ctx)
	return err == nil && (state.State == api.StandbyPromoting || state.State == api.StandbyPromoted)
}
