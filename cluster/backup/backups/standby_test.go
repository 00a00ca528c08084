package backups

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// pointWith returns a first restore point with so many keys.
func pointWith(count int) *sourcePoint {
	p := newSourcePoint().next("a")
	for i := range count {
		p.put(fmt.Sprint("k", i), "v", command.Millis(i%2))
	}
	return p
}

// follow makes the cluster a standby at p.
func (c *memoryCluster) follow(p *sourcePoint) *Standby {
	c.t.Helper()
	s := c.node(c)
	_, err := s.Load(c.t.Context(), "", p.Point, p.step(newSourcePoint(), false))
	c.must(err)
	return s
}

func TestCostOfPromotionDoesNotGrowWithKeys(t *testing.T) {
	cost := func(count int) (entries, work int) {
		c, p := newMemoryCluster(t, 8), pointWith(count)
		s := c.follow(p)
		c.entries, c.engine.work = 0, 0
		_, err := s.Promote(t.Context(), p.promotion())
		c.must(err)
		return c.entries, c.engine.work
	}
	entries, work := cost(50)
	if moreEntries, moreWork := cost(5000); moreEntries != entries || moreWork != work || entries != 2*8+2 {
		t.Errorf("50 keys: %d entries, %d reads and writes; 5,000 keys: %d and %d", entries, work, moreEntries, moreWork)
	}
}

func TestLogEntryOfAStandbyNeedsItsLevel(t *testing.T) {
	c := newMemoryCluster(t, 1)
	begin := &command.Command{Kind: command.KindRestore, Level: feature.Standbys - 1, Restore: &command.Restore{Step: command.StandbyBegin, ID: 1}}
	if res := c.run(0, begin); res.Status != command.StatusInvalid {
		t.Errorf("an entry of a lower level is %v", res.Status)
	}
}

func TestStandbyRefusesAClusterWithKeys(t *testing.T) {
	c, p := newMemoryCluster(t, 4), pointWith(9)
	c.put("own")
	_, err := c.node(c).Load(t.Context(), "", p.Point, p.step(newSourcePoint(), false))
	if !errors.Is(err, ErrNotEmpty) || c.put("own").Status != command.StatusReplaced || c.parts[decider].Restoring() {
		t.Errorf("got %v", err)
	}
}

// A restore must not take a standby for an interrupted restore and finish it, even if both have the same ID.
func TestRestoreAndStandbyExcludeEachOther(t *testing.T) {
	c, p := newMemoryCluster(t, 4), pointWith(9)
	s := c.follow(p)
	_, err := s.r.Restore(t.Context(), p.step(newSourcePoint(), false), RestoreOptions{})
	if !errors.Is(err, ErrNotEmpty) || !strings.Contains(err.Error(), "it is a standby") {
		t.Errorf("a restore into a standby: %v", err)
	}
	refuses := func(steps ...command.RestoreStep) {
		t.Helper()
		before := c.parts[decider].Meta().Restore
		for _, step := range steps {
			_, err := s.r.step(t.Context(), decider, command.Restore{Step: step, ID: before.ID})
			if err == nil || c.parts[decider].Meta().Restore != before {
				t.Errorf("step %d was applied", step)
			}
		}
	}
	refuses(command.RestoreBegin, command.RestoreLoad, command.RestoreSeal, command.RestoreFinish)

	c.must(s.r.GiveUp(t.Context(), c.id()))
	cut := p.step(newSourcePoint(), false)
	cut.Truncate(cut.Len() - 1)
	if _, err := s.r.Restore(t.Context(), cut, RestoreOptions{}); !errors.Is(err, ErrBadBackup) {
		t.Fatalf("a backup that was cut off: %v", err)
	}
	if _, err := s.Load(t.Context(), "", p.Point, p.step(newSourcePoint(), false)); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("a step during a restore: %v", err)
	}
	refuses(command.StandbyBegin, command.StandbyLoad, command.StandbyComplete, command.StandbyFinish)
}

// failingTarget loses the commands of one step for one partition.
type failingTarget struct {
	*memoryCluster
	p    ring.PartitionID
	step command.RestoreStep
}

func (f failingTarget) apply(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	if c, _ := command.Decode(cmd); p == f.p && c.Restore.Step == f.step {
		return command.Result{}, context.DeadlineExceeded
	}
	return f.memoryCluster.apply(ctx, p, cmd)
}

func TestPromotionStoresTokensUntilClientsMayRevokeThem(t *testing.T) {
	c, p := newMemoryCluster(t, 2), pointWith(9)
	s, promotion := c.follow(p), p.promotion()
	hash := strings.Repeat("ab", 32)
	promotion.Tokens = []backupfile.Token{{Hash: hash, Rights: []byte("{}")}}
	try := func(s *Standby, refusal error, state standby.State, stored bool) {
		t.Helper()
		clear(c.meta)
		promotion.RefuseTokens = refusal
		_, promoteErr := s.Promote(t.Context(), promotion)
		status, err := c.node(c).Status(t.Context())
		c.must(err)
		if _, has := c.meta[meta.TokenPrefix+hash]; status.State != state || has != stored || (promoteErr == nil) != (state == standby.Promoted) {
			t.Errorf("the standby is %s, want %s; the token was stored: %t; %v", status.State, state, has, promoteErr)
		}
	}
	try(s, errors.New("no credential"), standby.Following, false)
	try(c.node(failingTarget{c, 0, command.StandbySeal}), nil, standby.Following, false)
	try(c.node(failingTarget{c, 0, command.StandbyFinish}), nil, standby.Promoting, true)
	if err := s.r.GiveUp(t.Context(), c.id()); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("an undo after the seal: %v", err)
	}
	try(c.node(failingTarget{c, 1, command.StandbyFinish}), nil, standby.Promoting, true)
	try(s, nil, standby.Promoted, false)
	try(s, nil, standby.Promoted, false)
}

// Without its archive, an operator knows neither the counts nor the highest version. No key has that version: it is a fencing token.
func TestPromotionWithoutTheArchive(t *testing.T) {
	c, p := newMemoryCluster(t, 2), pointWith(9)
	p.highest = 1 << 50
	status, err := c.follow(p).Promote(t.Context(), &standby.Promotion{At: p.Cursor, Created: p.Time, Force: true})
	if version := c.put("k0").Version; err != nil || version != command.Version(status.FirstVersion) || version <= p.highest {
		t.Errorf("the next version is %d, the first %d; %v", version, status.FirstVersion, err)
	}
}

// The deletions fit into one log entry, but the deletions of their chunks do not fit into one batch.
func TestStepDeletesManyLongValues(t *testing.T) {
	tier.Search(t) // it needs 1 GB of memory
	c, full := newMemoryCluster(t, 1), pointWith(0)
	value := strings.Repeat("v", command.MaxValueBytes)
	for i := range 36 {
		full.put(fmt.Sprintf("%0*d", command.MaxKeyBytes, i), value, 0)
	}
	s, empty := c.follow(full), newSourcePoint().next("b")
	c.entries = 0
	_, err := s.Load(t.Context(), full.Cursor, empty.Point, empty.step(full, false))
	if keys := c.parts[0].Meta().Keys; err != nil || keys != 0 || c.entries <= 4 {
		t.Errorf("%d keys are left after %d entries: %v", keys, c.entries, err)
	}
}
