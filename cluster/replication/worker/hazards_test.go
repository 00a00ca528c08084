package worker_test

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
)

// patient is node 2 with a replica of partition 0 at index 20, and a record of losses. The key k has the value "first".
type patient struct {
	*testNode
	record     *recordedLosses
	unreadable []byte // batches cannot read this key
}

func newPatient(t *testing.T) *patient {
	t.Helper()
	p := &patient{testNode: newTestNode(t), record: &recordedLosses{onForget: func(engine.KeyRange) {}}}
	p.losses, p.logBytes, p.rng = p.record, 64<<10, rand.New(worstCase{})
	p.wrapEngine = func(e engine.Engine) engine.Engine { return lossyEngine{e, &p.unreadable} }
	p.openDisks()
	p.must(p.tryOpen(2))
	p.install("first", 20, 3)
	return p
}

func (p *patient) must(err error) {
	if p.t.Helper(); err != nil {
		p.t.Fatal(err)
	}
}

func (p *patient) restart() {
	p.t.Helper()
	p.powerCut()
	p.must(p.tryOpen(2))
	p.settle()
}

// loseKey records the loss of k, and tells the worker.
func (p *patient) loseKey() {
	key := layout.AppendItemKey(nil, 0, []byte("k"))
	p.must(p.record.RecordLost(engine.KeyRange{Start: key, End: append(key, 0)}))
	p.worker.MarkLosses()
}

// halt commits the entries 21 to 60, which exceed the share of the log. The replica cannot apply the first. It is marked.
func (p *patient) halt() {
	p.t.Helper()
	p.unreadable = layout.AppendItemKey(nil, 0, []byte("k"))
	m := appendFrom(4, 20, 3, 40, 60)
	for _, e := range m.Entries {
		e.Data = put(0, "k", strings.Repeat("v", 2<<10)).Data
	}
	p.worker.Deliver(0, m)
	p.settle()
	p.worker.MarkDamaged(0)
	p.unreadable = nil
	p.wantCondition(replica.Halted)
}

// offerCompaction says that the leader has compacted its log up to an index, and ticks until the replica has considered that. It takes no
// turn, so an installation does not end meanwhile.
func (p *patient) offerCompaction(index uint64) {
	for range 20 {
		p.worker.Deliver(0, &raftpb.Message{
			Type: raftpb.MsgHeartbeat.Enum(), To: new(uint64(follower)), From: new(uint64(leader)), Term: new(uint64(4)), Vote: &index,
		})
		p.worker.Tick(p.now)
	}
}

func (p *patient) wantCondition(want replica.Condition) {
	p.t.Helper()
	if s, _ := p.worker.Standing(0); s.Condition != want {
		p.t.Fatalf("the condition is %v, want %v", s.Condition, want)
	}
}

// A halted replica has not applied its entries, so it may have their last copy.
func TestHaltedReplicaDeletesOnlyEntriesThatNobodyNeeds(t *testing.T) {
	for name, c := range map[string]struct {
		prepare          func(*patient)
		compacted, first uint64
	}{
		"as far as the leader":   {func(*patient) {}, 40, 41},
		"the leader keeps all":   {func(*patient) {}, 0, 21},
		"a copy is fetched":      {func(p *patient) { p.worker.PinLog(0) }, 40, 21},
		"a copy is installed":    {func(p *patient) { p.must(p.restore(25)) }, 40, 21},
		"the mark is not stored": {func(p *patient) { p.record.lost = nil }, 40, 21},
		"the members have changed": {func(p *patient) {
			change, err := proto.Marshal(&raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{
				{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: new(uint64(4<<32 | 1))},
			}})
			p.must(err)
			m := appendFrom(4, 60, 4, 1, 61)
			m.Entries[0].Type, m.Entries[0].Data = raftpb.EntryConfChangeV2.Enum(), change
			p.worker.Deliver(0, m)
			p.settle()
		}, 40, 21},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPatient(t)
			p.halt()
			c.prepare(p)
			if p.offerCompaction(c.compacted); p.log.FirstIndex(0) != c.first {
				t.Errorf("the log begins at %d, want %d", p.log.FirstIndex(0), c.first)
			}
		})
	}
}

func TestMarkStaysWhileTheStateCannotBeTrusted(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*patient)
		want    replica.Condition
	}{
		"verified":            {func(p *patient) { p.worker.MarkDamaged(0) }, replica.Healthy},
		"verified and halted": {(*patient).halt, replica.Healthy},
		"a key is lost":       {(*patient).loseKey, replica.Damaged},
		"a copy is installed": {func(p *patient) { p.halt(); p.must(p.restore(25)) }, replica.Halted},
		"the log has a gap":   {func(p *patient) { p.halt(); p.offerCompaction(40) }, replica.Halted},
		"a gap and a restart": {func(p *patient) {
			p.halt()
			p.offerCompaction(40)
			p.wantAcknowledged(60, replica.Halted) // syncs the log
			p.restart()
		}, replica.Halted},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPatient(t)
			c.prepare(p)
			p.worker.UnmarkDamaged(0)
			if p.wantCondition(c.want); (len(p.record.lost) == 0) != (c.want == replica.Healthy) {
				t.Errorf("the losses are %q", p.record.lost)
			}
			p.settle()
		})
	}
}

func TestRestoreThatIsRefusedChangesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		prepare   func(*patient)
		partition ring.PartitionID
		index     uint64
	}{
		"no replica":               {func(*patient) {}, 1, 20},
		"another restore":          {func(p *patient) { p.must(p.restore(40)) }, 0, 20},
		"raft has got a snapshot":  {func(p *patient) { p.deliverSnapshot("second", 40, 4) }, 0, 20},
		"a healthy leader":         {func(p *patient) { p.elect() }, 0, 20},
		"a healthy voter can lead": {func(p *patient) { p.elect(); p.follow(21); p.loseKey() }, 0, 20},
		"from before the log":      {func(*patient) {}, 0, 19},
		"a copy without a state": {func(p *patient) {
			p.worker.Deliver(1, appendFrom(4, 0, 0, 0, 0)) // creates an empty replica
			p.settle()
		}, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPatient(t)
			c.prepare(p)
			before, _ := p.worker.Standing(c.partition)
			_, file := p.snapshot("refused", 20, 3, leader, follower, other)
			m := layout.Meta{}
			if c.index > 0 {
				m = layout.Meta{Applied: c.index, AppliedTerm: 3, Conf: p.meta(0).Conf}
			}
			err := p.worker.Restore(c.partition, file, m)
			if after, _ := p.worker.Standing(c.partition); !errors.Is(err, worker.ErrCannotRestore) || after.Condition != before.Condition {
				t.Errorf("%v; the condition is %v, and was %v", err, after.Condition, before.Condition)
			}
		})
	}
}

// The disks fail at each sync and commit of a repair, and then the power. Once the losses are forgotten, nothing tells outdated keys from
// current ones. So the replica must then come back with the copy, which may be the last one.
func TestRepairForgetsLossesOnlyWhenItCanBeFinished(t *testing.T) {
	for _, fault := range []memdb.Fault{memdb.FaultLost, memdb.FaultKept} {
		for calls, broke := 0, true; broke; calls++ {
			p := newPatient(t)
			p.loseKey()
			_, file := p.snapshot("good", 20, 3, leader, follower, other)
			p.must(p.worker.Restore(0, file, p.meta(0)))
			p.failAfter, p.fault = calls, fault
			broke = p.turnUntilBroken()
			p.restart()
			want := "good"
			if broke && len(p.record.lost) > 0 {
				want = "first"
			}
			if got := p.get(0, "k"); got != want || p.worker.Damaged(0) != (want == "first") {
				t.Fatalf("fault %v after %d calls: k is %q, want %q; damaged: %t", fault, calls, got, want, p.worker.Damaged(0))
			}
		}
	}
}

// unsyncedEngine fails its syncs on demand, and can still be read.
type unsyncedEngine struct {
	engine.Engine
	fails *bool
}

func (e unsyncedEngine) Sync() error {
	if *e.fails {
		return errDisk
	}
	return e.Engine.Sync()
}

func TestRepairKeepsItsFileUntilTheStateIsDurable(t *testing.T) {
	p, fails := newPatient(t), false
	p.wrapEngine = func(e engine.Engine) engine.Engine { return unsyncedEngine{e, &fails} }
	p.restart()
	_, file := p.snapshot("good", 20, 3, leader, follower, other)
	p.must(p.worker.Restore(0, file, p.meta(0)))
	fails = true
	if broke := p.turnUntilBroken(); !broke || p.snapshots["good"] == nil {
		t.Errorf("the node has stopped: %t; %d files are left", broke, len(p.snapshots))
	}
}

// stubbornLosses forgets nothing, like a disk that damages every new table.
type stubbornLosses struct{ *recordedLosses }

func (stubbornLosses) ForgetLost(engine.KeyRange) error { return nil }

func TestRepairEndsIfTheLossesStay(t *testing.T) {
	p := newPatient(t)
	p.losses = stubbornLosses{p.record}
	p.restart()
	p.loseKey()
	p.deliverSnapshot("second", 40, 4)
	p.settle()
	p.wantCondition(replica.Halted)
}

func TestWhoServesInWhichCondition(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*patient)
		want    error
	}{
		"healthy follower":               {func(*patient) {}, nil},
		"damaged follower":               {(*patient).loseKey, replica.ErrDropped},
		"halted follower":                {(*patient).halt, replica.ErrDropped},
		"damaged leader":                 {func(p *patient) { p.loseKey(); p.elect() }, nil},
		"damaged leader, healthy voter":  {func(p *patient) { p.elect(); p.follow(21); p.loseKey() }, replica.ErrDropped},
		"halted leader, no better voter": {func(p *patient) { p.halt(); p.elect() }, engine.ErrCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPatient(t)
			c.prepare(p)
			if got := p.checker.published[0].Refusal; !errors.Is(got, c.want) {
				t.Errorf("readers get %v, want %v", got, c.want)
			}
		})
	}
}

// The entry halts every replica.
func TestOnlyALeaderProposesToGiveUp(t *testing.T) {
	for name, c := range map[string]struct {
		leads     bool
		partition ring.PartitionID
		want      bool
	}{
		"leader":     {true, 0, true},
		"follower":   {false, 0, false},
		"no replica": {true, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPatient(t)
			if c.leads {
				p.elect()
			}
			last, proposed := p.log.LastIndex(0), p.worker.ProposeGiveUp(c.partition)
			if p.settle(); proposed != c.want || (p.log.LastIndex(0) > last) != c.want {
				t.Errorf("proposed: %t; the log has grown by %d", proposed, p.log.LastIndex(0)-last)
			}
		})
	}
}

// The rebuilt state is made from what the halted replicas have applied.
func TestGiveUpKeepsTheEntriesBeforeItOrStopsTheNode(t *testing.T) {
	for calls, broke := 0, true; broke; calls++ {
		p := newPatient(t)
		m := appendFrom(4, 20, 3, 3, 23)
		m.Entries[1].Data = command.Append(nil, &command.Command{Kind: command.KindGiveUp, Level: feature.LostKeys})
		p.worker.Deliver(0, m)
		p.failAfter, p.fault = calls, memdb.FaultLost
		if broke = p.turnUntilBroken(); !broke {
			if p.wantCondition(replica.Halted); p.meta(0).Applied != 21 {
				t.Errorf("after %d calls: applied up to %d, want 21", calls, p.meta(0).Applied)
			}
		}
	}
}

// A replica that cannot apply the entry must not count it as applied.
func TestGiveUpBeforeItsLevelStopsTheNode(t *testing.T) {
	p := newPatient(t)
	m := appendFrom(4, 20, 3, 1, 21)
	m.Entries[0].Data = command.Append(nil, &command.Command{Kind: command.KindGiveUp, Level: feature.Newest})
	p.worker.Deliver(0, m)
	if err := p.turn(); !errors.As(err, new(*worker.EarlyCommandError)) {
		t.Errorf("turn: %v", err)
	}
}

type onlyCopy struct{ snapshotFile }

func (onlyCopy) OnlyCopy() bool { return true }

func TestFullDiskKeepsTheOnlyCopy(t *testing.T) {
	n := newInstaller(t)
	md, file := n.snapshot("rebuilt", 20, 3, leader, follower, other)
	n.must(n.worker.Restore(0, onlyCopy{file}, layout.Meta{Applied: 20, AppliedTerm: 3, Conf: replica.EncodeConf(md.GetConfState())}))
	n.must(n.turn())
	n.worker.SetDiskUsage(worker.Full, []ring.NodeID{2})
	if n.run(); len(n.snapshots) != 1 || !n.worker.Restoring(0) {
		t.Fatal("the copy is deleted")
	}
}
