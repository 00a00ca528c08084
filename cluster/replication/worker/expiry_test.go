package worker_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// passTime lets time pass in ticks of 100 ms.
func (m *testNode) passTime(d time.Duration) {
	m.t.Helper()
	for end := m.now + d; m.now < end; {
		m.now += 100 * time.Millisecond
		m.worker.Tick(m.now)
		m.settle()
	}
}

func (m *testNode) exists(key string) bool {
	m.t.Helper()
	v := m.engine.View()
	defer v.Close()
	_, err := storage.Get(v, 0, []byte(key))
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		m.t.Fatal(err)
	}
	return err == nil
}

func (m *testNode) putTTL(key string, ttl time.Duration) {
	m.t.Helper()
	m.putTTLIn(0, key, ttl)
}

func (m *testNode) putTTLIn(p ring.PartitionID, key string, ttl time.Duration) {
	m.t.Helper()
	c := command.Command{Kind: command.KindPut, Key: []byte(key), TTL: command.Millis(ttl.Milliseconds())}
	a := m.ask(&worker.Op{Group: p, Kind: worker.Write, Data: command.Append(nil, &c)})
	m.settle()
	a.want(m.t, nil)
}

// A key lives for its whole TTL on the partition clock, and expires within a second after it.
func TestKeysExpireOnTime(t *testing.T) {
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	m.putTTL("short", 2*time.Second)
	m.putTTL("long", 5*time.Second)
	m.passTime(2 * time.Second)
	if !m.exists("short") {
		t.Error("expired exactly at its TTL, which is early: the client counts from the answer")
	}
	m.passTime(time.Second)
	if m.exists("short") {
		t.Error("not expired a second after its TTL")
	}
	if !m.exists("long") {
		t.Error("another key expired as well")
	}
	m.passTime(3 * time.Second)
	if m.exists("long") {
		t.Error("the second key is not expired a second after its TTL")
	}
}

// A TTL counts from the arrival of the request, however long the turn before took.
func TestTTLCountsFromArrival(t *testing.T) {
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	m.now += time.Minute // the last turn took so long
	m.worker.SetTime(m.now)
	m.putTTL("k", 2*time.Second)
	m.passTime(2 * time.Second)
	if !m.exists("k") {
		t.Error("expired early: it was stamped with the time of the last turn")
	}
	m.passTime(time.Second)
	if m.exists("k") {
		t.Error("not expired a second after its TTL")
	}
}

// The partition clock does not go back when a node restarts, and stands still while no node runs. So a key may live longer, but
// never shorter.
func TestExpiryAfterARestart(t *testing.T) {
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	m.putTTL("k", 3*time.Second)
	m.passTime(2 * time.Second)
	m.powerCut()
	m.now += time.Hour // while the node is down
	m.open()
	m.settle()
	m.passTime(500 * time.Millisecond)
	if !m.exists("k") {
		t.Fatal("expired early: the clock ran while the node was down")
	}
	m.passTime(4 * time.Second)
	if m.exists("k") {
		t.Error("never expires")
	}
}

// Many keys that are due at once expire in bounded steps, all of them soon.
func TestManyKeysExpireTogether(t *testing.T) {
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	const keys = 500
	for i := range keys {
		m.putTTL(string(rune('a'+i%26))+time.Duration(i).String(), time.Second)
	}
	m.passTime(3 * time.Second)
	v := m.engine.View()
	defer v.Close()
	left, _, err := storage.Scan(v, 0, storage.ScanOptions{KeysOnly: true})
	if err != nil || len(left) > 0 {
		t.Errorf("%d of %d keys left two seconds late, %v", len(left), keys, err)
	}
}

// keysIn counts the keys of a partition, and those that have expired and are not purged.
func (m *testNode) keysIn(p ring.PartitionID) (live, expired int) {
	for _, st := range m.worker.Status() {
		if st.Partition == p {
			return int(st.Keys), int(st.Expired)
		}
	}
	return 0, 0
}

// If many keys of a group are due, expire commands follow each other without a tick in between.
func TestManyKeysExpireInOneTick(t *testing.T) {
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	const keys = 2*storage.MaxExpire + 10
	for i := range keys {
		m.putTTL(fmt.Sprint(i), time.Second)
	}
	m.now += 2 * time.Second
	m.worker.Tick(m.now)
	if st := m.worker.Status()[0]; st.Overdue != time.Second {
		t.Errorf("overdue by %v, want 1s", st.Overdue)
	}
	for range 3 { // groups expire keys at different ticks
		m.settle()
		m.worker.Tick(m.now)
	}
	m.settle()
	if live, _ := m.keysIn(0); live != 0 {
		t.Errorf("%d keys are left", live)
	}
	if got := m.worker.Expired(); got != keys {
		t.Errorf("%d expired, want %d", got, keys)
	}
	if st := m.worker.Status()[0]; st.Overdue != 0 {
		t.Errorf("overdue by %v with nothing left", st.Overdue)
	}
}

// A key that is due while a transaction has locked it counts as expired once the lock is released.
func TestExpiredCountsLockedKeys(t *testing.T) {
	m := ready(t)
	m.putTTL(keyIn(0, "held"), time.Second)
	reader := txnPart{p: 0, seq: 1, gets: []string{"held"}, groups: []ring.PartitionID{0, 1}}
	m.askAndSettle(reader.op())
	m.passTime(3 * time.Second)
	if live, _ := m.keysIn(0); live != 1 || m.worker.Expired() != 0 {
		t.Fatalf("%d keys, %d expired while it is locked, want 1 and none", live, m.worker.Expired())
	}
	m.askAndSettle(reader.abort())
	if live, _ := m.keysIn(0); live != 0 || m.worker.Expired() != 1 {
		t.Fatalf("%d keys, %d expired once it is unlocked, want none and 1", live, m.worker.Expired())
	}
}

// Without keys to expire or purge, the only entries are the stamps of a partition with deadlines.
func TestIdlePartitionWritesNoEntries(t *testing.T) {
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	m.putTTL("brief", time.Second)
	m.putTTL("long", time.Hour)
	m.passTime(5 * time.Second)
	if live, expired := m.keysIn(0); live != 1 || expired != 0 {
		t.Fatalf("%d keys, %d to purge, want 1 and none", live, expired)
	}
	before, withoutDeadlines := m.worker.Status()[0].Applied, m.worker.Status()[1].Applied
	m.passTime(time.Minute)
	if after := m.worker.Status()[0].Applied; after != before+1 {
		t.Errorf("%d entries within an idle minute, want only the stamp for the key's deadline", after-before)
	}
	if applied := m.worker.Status()[1].Applied; applied != withoutDeadlines {
		t.Errorf("%d entries in a partition without deadlines", applied-withoutDeadlines)
	}
}

// followerAnswers answers the messages of node 2 until it sends no more.
func (m *testNode) followerAnswers() {
	m.t.Helper()
	for len(m.sent) > 0 {
		msgs := m.sent
		m.sent = nil
		for _, msg := range msgs {
			m.answerAsFollower(msg)
		}
		m.settle()
	}
}

// tickAsLeader lets ticks pass on node 2, whose follower answers.
func (m *testNode) tickAsLeader(ticks int) {
	m.t.Helper()
	for range ticks {
		m.now += 100 * time.Millisecond
		m.worker.Tick(m.now)
		m.settle()
		m.followerAnswers()
	}
}

// If raft refuses an expire command during a leadership transfer that fails, the command is proposed again.
func TestExpiryAfterARefusedProposal(t *testing.T) {
	m := followerWithData(t)
	leads := func() (led bool) {
		m.worker.Led(func(ring.PartitionID, uint64) { led = true })
		return led
	}
	for n := 0; !leads(); n++ {
		if n > 100 {
			t.Fatal("no leader was elected")
		}
		m.tickAsLeader(1)
	}
	c := command.Command{Kind: command.KindPut, Key: []byte("brief"), TTL: 100}
	a := m.ask(&worker.Op{Group: 0, Kind: worker.Write, Data: command.Append(nil, &c)})
	m.settle()
	m.followerAnswers()
	a.want(t, nil)
	if m.worker.TransferLeaderships() == 0 {
		t.Fatal("no leadership is being transferred")
	}
	m.settle()
	refused := m.ask(put(0, "k", "v"))
	m.tickAsLeader(3) // the key is due, and its expire command is refused like this write
	refused.want(t, replica.ErrDropped)
	if !m.exists("brief") {
		t.Fatal("expired: its command was not refused, so the test shows nothing")
	}
	m.tickAsLeader(10)
	if !leads() {
		t.Fatal("the leadership has changed, so the test shows nothing")
	}
	if m.exists("brief") {
		t.Error("never expires")
	}
}
