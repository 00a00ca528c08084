package storage_test

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// Each step stays within its cost, outlasts a restart, and changes the hash. The clock stands still, and the second load has no records.
func TestStepsOfAStandbyAreStoredAndHashed(t *testing.T) {
	a := command.RestorePoint{Cursor: strings.Repeat("a", command.MaxCursorBytes), Time: 1 << 60}
	b := command.RestorePoint{Cursor: strings.Repeat("b", command.MaxCursorBytes), Time: 1 << 61}
	deletions := command.AppendDeletedKey(command.AppendDeletedKey(nil, []byte("long")), []byte("absent"))
	r := newReplica(t, 1)
	seen := map[storage.StateHash]bool{r.hash(): true}
	for i, step := range []command.Restore{
		{Step: command.StandbyBegin},
		{Step: command.StandbyAnnounce, Standby: command.StandbyProgress{Applying: a}},
		{Step: command.StandbyLoad, Standby: command.StandbyProgress{Number: 1}, Records: someRecords()},
		{Step: command.StandbyComplete, Standby: command.StandbyProgress{Number: 1}},
		{Step: command.StandbyLoad, Standby: command.StandbyProgress{Number: 2}},
		{Step: command.StandbyAnnounce, Standby: command.StandbyProgress{Applied: a, Applying: b}},
		{Step: command.StandbyLoad, Standby: command.StandbyProgress{Number: 3}, Records: deletions},
		{Step: command.StandbyComplete, Standby: command.StandbyProgress{Number: 3}},
		{Step: command.StandbySeal, Standby: command.StandbyProgress{Applied: b, Floor: 5000}},
		{Step: command.StandbyFinish, Revision: 5000},
	} {
		step.ID = restoreID
		res := r.apply(&command.Command{Kind: command.KindRestore, Level: feature.Standbys, Restore: &step})
		before := r.p.Meta().Restore
		r.open()
		r.verify()
		if res.Status != command.StatusRestored || r.p.Meta().Restore != before || seen[r.hash()] {
			t.Errorf("entry %d is %v, and leaves %+v; its hash is not new: %t", i, res.Status, r.p.Meta().Restore, seen[r.hash()])
		}
		seen[r.hash()] = true
	}
	if m := r.p.Meta(); m.Keys != 100 || m.Revision != 5000 || r.p.Standby() {
		t.Errorf("%d keys at revision %d", m.Keys, m.Revision)
	}
}
