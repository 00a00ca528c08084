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
