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
func (p *Partition) suspend(c *command.Command) command.Result {
	res := command.Result{Status: command.StatusEpoch}
	if p.Restoring() {
		if layout.Suspends(c.Epoch) {
			return command.Result{Status: command.StatusRestoring}
		}
		res.Count = command.RestoreLoading
	}
	p.changeSuspension(c)
	res.Version = command.Version(p.meta.Suspension)
	res.Successor = p.meta.Switchover.Successor
	return res
}

// changeSuspension lets either a resume or the record of a successor win, whichever the log has first. So the standby that was recorded
// has every write, and is the only cluster that serves.
func (p *Partition) changeSuspension(c *command.Command) {
	m := &p.meta
	if !allowsSuspend(m, c) {
		return
	}
	switch {
	case c.Switchover == command.SwitchoverRecord:
		m.Switchover = layout.Switchover{Successor: c.Successor}
	case c.Epoch > m.Suspension:
		m.Switchover = layout.Switchover{Cancelable: c.Switchover == command.SwitchoverBegin && !p.Suspended()}
		m.Suspension = c.Epoch
	case c.Switchover == command.NoSwitchover: // an operator suspends a cluster that a switchover has suspended
		m.Switchover.Cancelable = false
	}
}

// allowsSuspend reports whether a KindSuspend may change anything.
func allowsSuspend(m *layout.Meta, c *command.Command) bool {
	switch {
	case c.Epoch < m.Suspension: // a read, or a late copy
		return false
	case m.Switchover.Successor != "": // that cluster may serve by now
		return c.Switchover == command.SwitchoverForce
	case c.Switchover == command.SwitchoverCancel:
		return m.Switchover.Cancelable
	case c.Switchover == command.SwitchoverRecord:
		return c.Epoch == m.Suspension && m.Mode() == layout.Suspended
	}
	return true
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
