package storage_test

import (
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
)

func (r *replica) suspend(epoch uint64) command.Result {
	r.t.Helper()
	return r.apply(&command.Command{Kind: command.KindSuspend, Level: feature.Suspension, Epoch: epoch})
}

func TestSuspendedPartitionRefusesClients(t *testing.T) {
	r := writtenReplica(t)
	before, revision := r.hash(), r.p.Meta().Revision
	if r.suspend(7); r.hash() == before {
		t.Error("the hash does not cover the suspension")
	}
	lease := &command.Lease{Name: []byte("l"), Owner: "o", TTL: 1000, Waiter: command.WaiterID{Node: 1, Incarnation: 1, Number: 1}}
	for _, c := range []command.Command{
		{Kind: command.KindPut, Key: []byte("k")},
		{Kind: command.KindDelete, Key: []byte("k")},
		{Kind: command.KindAcquireLease, Lease: lease},
		{Kind: command.KindRenewLease, Lease: lease},
		{Kind: command.KindReleaseLease, Lease: lease},
		{Kind: command.KindRestore, Level: feature.Restores, Restore: &command.Restore{Step: command.RestoreBegin, ID: 1}},
	} {
		if res := r.apply(&c); res.Status != command.StatusSuspended || r.p.Meta().Revision != revision {
			t.Errorf("a command of kind %d gets %v, and raises the revision from %d to %d", c.Kind, res.Status, revision, r.p.Meta().Revision)
		}
	}
}

func TestLateSuspendsChangeNothing(t *testing.T) {
	r := writtenReplica(t)
	for _, step := range []struct {
		epoch uint64
		want  command.Version
	}{{0, 0}, {7, 7}, {0, 7}, {8, 8}, {7, 8}, {11, 11}, {8, 11}, {7, 11}} {
		if res := r.suspend(step.epoch); res.Version != step.want || r.p.Suspended() != (step.want%2 == 1) {
			t.Errorf("after epoch %d the partition has %d, want %d; suspended: %t", step.epoch, res.Version, step.want, r.p.Suspended())
		}
	}
}

func TestSwitchoverSteps(t *testing.T) {
	const (
		plain  = command.NoSwitchover
		begin  = command.SwitchoverBegin
		cancel = command.SwitchoverCancel
		record = command.SwitchoverRecord
		force  = command.SwitchoverForce
	)
	r := writtenReplica(t)
	for _, step := range []struct {
		name          string
		kind          command.SwitchoverStep
		epoch         uint64
		successor     string
		want          command.Version
		wantSuccessor string
	}{
		{"a record without a suspension", record, 0, "a", 0, ""},
		{"a begin", begin, 3, "", 3, ""},
		{"a cancellation", cancel, 4, "", 4, ""},
		{"a late record", record, 3, "a", 4, ""},
		{"a late begin", begin, 3, "", 4, ""},
		{"an operator's suspension", plain, 7, "", 7, ""},
		{"a begin in it", begin, 7, "", 7, ""},
		{"its cancellation", cancel, 8, "", 7, ""},
		{"a record for a later suspension", record, 9, "a", 7, ""},
		{"a record", record, 7, "a", 7, "a"},
		{"another record", record, 7, "b", 7, "a"},
		{"a resume after the record", plain, 8, "", 7, "a"},
		{"a cancellation after the record", cancel, 8, "", 7, "a"},
		{"a late forced resume", force, 4, "", 7, "a"},
		{"a forced resume", force, 8, "", 8, ""},
	} {
		c := command.Command{Kind: command.KindSuspend, Level: feature.Switchovers, Epoch: step.epoch, Switchover: step.kind, Successor: step.successor}
		if step.kind == plain {
			c.Level = feature.Suspension
		}
		before, had := r.hash(), r.p.Meta().Switchover
		if res := r.apply(&c); res.Version != step.want || res.Successor != step.wantSuccessor {
			t.Errorf("%s leaves epoch %d and the successor %q, want %d and %q", step.name, res.Version, res.Successor, step.want, step.wantSuccessor)
		}
		if r.p.Meta().Switchover != had && r.hash() == before {
			t.Errorf("the hash does not cover %s", step.name)
		}
	}
}
