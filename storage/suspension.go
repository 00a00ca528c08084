package storage

import (
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

// Suspended reports whether the partition refuses clients until an operator resumes the cluster. Transactions that have voted still end,
// and keys and locks still expire.
func (p *Partition) Suspended() bool { return p.meta.Mode() == layout.Suspended }

// suspend applies a KindSuspend. The epoch never falls, so a late copy of a command neither ends a suspension nor brings one back. A
// partition that is being restored cannot be suspended, because it must take the remaining steps.
func (p *Partition) suspend(epoch uint64) command.Result {
	res := command.Result{Status: command.StatusEpoch}
	if p.Restoring() {
		if layout.Suspends(epoch) {
			return command.Result{Status: command.StatusRestoring}
		}
		res.Count = command.RestoreLoading
	}
	p.meta.Suspension = max(p.meta.Suspension, epoch)
	res.Version = command.Version(p.meta.Suspension)
	return res
}

// refusesSuspended reports whether a suspended partition refuses a command. It refuses a transaction by a vote instead, because only that
// tells the coordinator that no copy of the prepare can succeed.
func refusesSuspended(c *command.Command) bool {
	switch c.Kind {
	case command.KindPut, command.KindDelete, command.KindAcquireLease, command.KindRenewLease, command.KindReleaseLease:
		return true
	case command.KindRestore:
		return c.Restore.Step == command.RestoreBegin || c.Restore.Step == command.StandbyBegin
	}
	return false
}
