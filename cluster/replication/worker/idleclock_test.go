package worker_test

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

func soleNode(t *testing.T) *testNode {
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	return m
}

// A sole node restarts every night. Nobody writes to the partition of a key with a TTL of two days.
func TestKeyExpiresDespiteNightlyRestarts(t *testing.T) {
	m := soleNode(t)
	m.putTTL("session", 48*time.Hour)
	for range 30 {
		for range 24 {
			m.now += time.Hour
			for range 4 {
				m.worker.Tick(m.now)
				m.settle()
			}
		}
		if err := m.worker.Sync(); err != nil {
			t.Fatal(err)
		}
		m.powerCut()
		m.open()
		m.settle()
	}
	if m.exists("session") {
		t.Error("a key with a TTL of 2 days exists after 30 days")
	}
}

// idle lets time pass in steps of a second.
func (m *testNode) idle(d time.Duration) {
	for range d / time.Second {
		m.now += time.Second
		m.worker.Tick(m.now)
		m.settle()
	}
}

func (m *testNode) execute(c *command.Command) {
	m.t.Helper()
	a := m.ask(&worker.Op{Kind: worker.Write, Data: command.Append(nil, c)})
	m.settle()
	a.want(m.t, nil)
}

// Each kind of deadline is alone in its partition. Every restart comes just before the next stamp is due, or just after one.
func TestRestartDelaysADeadlineByLessThanAMinute(t *testing.T) {
	const ttl = time.Duration(storage.IdempotencyTTL) * time.Millisecond
	for name, c := range map[string]struct {
		create func(*testNode)
		bucket layout.Bucket
	}{
		"key": {func(m *testNode) { m.putTTL("k", ttl) }, layout.BucketExpiry},
		"lock": {func(m *testNode) {
			m.ask(acquire(1, storage.IdempotencyTTL, 0))
			m.settle()
		}, layout.BucketLease},
		"idempotency key": {func(m *testNode) {
			m.restoreRecords(1, func(dst []byte, _ int) []byte {
				return command.AppendRestoredResponse(dst, &command.RestoredResponse{Response: []byte("r"), TTL: storage.IdempotencyTTL})
			})
		}, layout.BucketIdempotencyKey},
	} {
		t.Run(name, func(t *testing.T) {
			m := soleNode(t)
			c.create(m)
			left, restarts := ttl, 0
			for _, uptime := range []time.Duration{54 * time.Second, 56 * time.Second, time.Hour, 5*time.Hour + 14*time.Second} {
				m.idle(uptime)
				if err := m.worker.Sync(); err != nil {
					t.Fatal(err)
				}
				m.powerCut()
				m.open()
				m.settle()
				left -= uptime
				restarts++
			}
			m.idle(left - time.Second)
			if m.recordsIn(c.bucket) == 0 {
				t.Fatal("it has expired early")
			}
			m.idle(time.Duration(restarts) * time.Minute)
			if m.recordsIn(c.bucket) > 0 {
				t.Errorf("it is over a minute late for each of %d restarts", restarts)
			}
		})
	}
}

// The leader knows only a lower bound of the deadlines, so it may take one stamp of each kind to find that none is left.
func TestStampsEndWithTheLastDeadline(t *testing.T) {
	m := soleNode(t)
	m.putTTL("k", 1000*time.Hour)
	lock := m.ask(acquire(1, storage.IdempotencyTTL, 0))
	m.settle()
	m.ask(release(lock.wantLease(t, command.LeaseGranted)))
	m.execute(&command.Command{Kind: command.KindDelete, Key: []byte("k")})
	m.idle(3 * time.Minute)
	before := m.worker.Status()[0].Applied
	m.idle(time.Hour)
	if after := m.worker.Status()[0].Applied; after != before {
		t.Errorf("%d entries within an idle hour", after-before)
	}
}

func TestStampsOfAStandbyEndWithTheLastDeadline(t *testing.T) {
	m := soleNode(t)
	item := &command.RestoredItem{Key: []byte("k"), Value: []byte("v"), Version: 1, TTL: 10_000}
	steps := []*command.Restore{
		{Step: command.StandbyBegin, ID: 1},
		{Step: command.StandbyLoad, ID: 1, Standby: command.StandbyProgress{Number: 1}, Records: command.AppendRestoredItem(nil, item)},
		{Step: command.StandbyLoad, ID: 1, Standby: command.StandbyProgress{Number: 2}, Records: command.AppendDeletedKey(nil, []byte("k"))},
	}
	m.applyAll(len(steps), func(i int) *command.Command {
		return &command.Command{Kind: command.KindRestore, Level: feature.Standbys, Restore: steps[i]}
	})
	m.idle(3 * time.Minute)
	if meta := m.meta(0); meta.Mode() != layout.Standby || meta.Keys != 0 || m.recordsIn(layout.BucketExpiry) != 0 {
		t.Fatalf("setup: %+v", meta)
	}
	before := m.worker.Status()[0].Applied
	m.idle(time.Hour)
	if after := m.worker.Status()[0].Applied; after != before {
		t.Errorf("an empty standby partition wrote %d entries within an idle hour", after-before)
	}
}
