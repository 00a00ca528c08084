package backups

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

var standbySeed = seed.Flag("standby-seed", "of TestStandbyAgainstModel")

// TestStandbyAgainstModel runs two followers, a promotion and sometimes an undo against one standby. It draws the order of all their
// commands, applies copies of them much later, kills the senders at any command, restarts partitions, and proposes expiry. Whenever
// partition 0 names a restore point and no step, and always after the seal, all partitions together must equal that restore point.
func TestStandbyAgainstModel(t *testing.T) {
	t.Parallel()
	s := standbySeed(t)
	var seen standbyEvents
	for i := range uint64(tier.Pick(60, 200)) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(s, i))
			m := &standbyModel{memoryCluster: newMemoryCluster(t, 1<<rng.IntN(4)), rng: rng, seen: &seen, name: fmt.Sprintf("seed %d, case %d", s, i)}
			m.drawSource()
			m.runCase()
		})
		if t.Failed() {
			return
		}
	}
	if min(seen.kills, seen.lateLoadsRefused, seen.sealsRefused, seen.conflicts, seen.undone, seen.split) == 0 {
		t.Errorf("an event has never occurred: %+v", seen)
	}
	t.Logf("%+v", seen)
}

// standbyEvents counts what the cases have reached.
type standbyEvents struct{ compared, kills, lateLoadsRefused, sealsRefused, conflicts, undone, split int }

type standbyModel struct {
	*memoryCluster
	name   string
	rng    *rand.Rand
	seen   *standbyEvents
	points []*sourcePoint // the first is empty, and has no cursor. The others have their index
	actors [3]*actor      // two followers and an operator; nil while they rest
	late   []*message     // that no actor waits for
}

// actor is one request to a node. Its commands wait until the model applies them.
type actor struct {
	*memoryCluster
	kill   context.CancelFunc
	killed <-chan struct{} // a kill is the death of the node, so it also ends a promotion that outlasts its request
	result chan error

	mu      sync.Mutex // guards waiting
	waiting []*message
}

type message struct {
	p      ring.PartitionID
	cmd    []byte
	result chan command.Result
}

func (a *actor) apply(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	msg := &message{p, cmd, make(chan command.Result, 1)}
	a.mu.Lock()
	a.waiting = append(a.waiting, msg)
	a.mu.Unlock()
	select {
	case res := <-msg.result:
		return res, nil
	case <-ctx.Done():
		return command.Result{}, ctx.Err()
	case <-a.killed:
		return command.Result{}, context.Canceled
	}
}

// take removes the commands that wait, and sorts them: goroutines have added them in any order.
func (a *actor) take() []*message {
	a.mu.Lock()
	defer a.mu.Unlock()
	waiting := a.waiting
	a.waiting = nil
	slices.SortFunc(waiting, func(x, y *message) int { return cmp.Or(cmp.Compare(x.p, y.p), bytes.Compare(x.cmd, y.cmd)) })
	return waiting
}

func (m *standbyModel) drawSource() {
	m.points = []*sourcePoint{newSourcePoint()}
	for i := 1; i <= 12; i++ {
		p := m.points[i-1].next(strconv.Itoa(i))
		for range m.rng.IntN(6) {
			key, value := fmt.Sprint("k", m.rng.IntN(10)), fmt.Sprint("value ", m.rng.Int())
			if m.rng.IntN(40) == 0 {
				value = strings.Repeat(value, 2000) // it has chunks
			}
			switch m.rng.IntN(4) {
			case 0:
				delete(p.keys, key)
			case 1:
				p.responses[byte(m.rng.IntN(3))] = sourceResponse{byte(i), value}
			default:
				p.put(key, value, command.Millis(m.rng.IntN(2)))
			}
		}
		m.points = append(m.points, p)
	}
}

func (m *standbyModel) point(cursor string) (index int, _ *sourcePoint) {
	index, _ = strconv.Atoi(cursor) // "" is the first
	return index, m.points[index]
}

func (m *standbyModel) runCase() {
	defer func() {
		for i := range m.actors {
			m.kill(i)
		}
	}()
	for turn := 0; turn < 100*(3+len(m.parts)) && m.parts[decider].Meta().Restore.Progress.Floor == 0; turn++ {
		m.turn()
	}
	for range 30 { // after the seal
		m.turn()
	}
	for i := range m.actors {
		m.kill(i)
	}
	m.finish()
}

func (m *standbyModel) turn() {
	i, p := m.rng.IntN(len(m.actors)), ring.PartitionID(m.rng.IntN(len(m.parts)))
	switch n := m.rng.IntN(100); {
	case n < 2:
		m.kill(i)
	case n < 10 && len(m.late) > 0:
		m.deliver(m.late[m.rng.IntN(len(m.late))])
	case n < 12:
		m.reopen(p)
	case n < 15 && m.parts[p].Restoring():
		m.clock += 1000
		m.run(p, &command.Command{Kind: command.KindExpire, Limit: storage.MaxExpire})
		m.run(p, &command.Command{Kind: command.KindGC, Limit: storage.MaxGC})
		if res := m.run(p, &command.Command{Kind: command.KindPut, Key: []byte("intruder")}); res.Status != command.StatusRestoring {
			m.t.Fatalf("%s: a client has put a key: %v", m.name, res.Status)
		}
	case m.actors[i] == nil:
		m.start(i)
	default:
		m.advance(i)
	}
	m.compare()
}

// start gives a resting actor a request. It decides by the state of this moment, which may be outdated when its commands arrive.
func (m *standbyModel) start(i int) {
	progress := m.parts[decider].Meta().Restore.Progress
	index, applied := m.point(progress.Applied.Cursor)
	var request func(ctx context.Context, s *Standby) error
	switch n := m.rng.IntN(200); {
	case i < 2:
		to := m.points[min(index+1+m.rng.IntN(2), len(m.points)-1)]
		if progress.Applying.Cursor != "" && n < 180 {
			_, to = m.point(progress.Applying.Cursor)
		}
		if to == applied {
			return
		}
		body := to.step(applied, n%4 == 0)
		request = func(ctx context.Context, s *Standby) error {
			_, err := s.Load(ctx, applied.Cursor, to.Point, body)
			return err
		}
	case n >= 195:
		request = func(ctx context.Context, s *Standby) error { return s.r.GiveUp(ctx, m.id()) }
	case n < 10*index:
		promotion := applied.promotion()
		promotion.Force = n%2 == 0
		request = func(ctx context.Context, s *Standby) error {
			_, err := s.Promote(ctx, promotion)
			return err
		}
	default:
		return
	}
	ctx, cancel := context.WithCancel(m.t.Context())
	a := &actor{memoryCluster: m.memoryCluster, kill: cancel, killed: ctx.Done(), result: make(chan error, 1)}
	m.actors[i] = a
	go func() { a.result <- request(ctx, m.node(a)) }()
	m.settle(i)
}

// advance applies one of an actor's commands, and gives it the result.
func (m *standbyModel) advance(i int) {
	a := m.actors[i]
	waiting := a.take()
	at := m.rng.IntN(len(waiting))
	msg := waiting[at]
	a.waiting = slices.Delete(waiting, at, at+1)
	if m.rng.IntN(4) == 0 {
		m.late = append(m.late, msg) // the router has sent it twice
	}
	if recordsIn(msg.cmd) > 1 && m.rng.IntN(8) == 0 {
		m.seen.split++
		msg.result <- command.Result{Status: command.StatusInvalid} // its writes exceed a batch
	} else {
		msg.result <- m.deliver(msg)
	}
	m.settle(i)
}

func recordsIn(cmd []byte) (records int) {
	c, _ := command.Decode(cmd)
	_ = command.VisitChanged(c.Restore.Records, func(*command.RestoredRecord) error {
		records++
		return nil
	})
	return records
}

func (m *standbyModel) deliver(msg *message) command.Result {
	res, err := m.apply(m.t.Context(), msg.p, msg.cmd)
	if err != nil {
		m.t.Fatalf("%s: %v", m.name, err)
	}
	if c, _ := command.Decode(msg.cmd); res.Status == command.StatusConditionFailed && isStandby(res) {
		if c.Restore.Step == command.StandbyLoad && c.Restore.Standby.Number < res.Standby.Number {
			m.seen.lateLoadsRefused++
		}
		if c.Restore.Step == command.StandbySeal && res.Standby.Applying.Cursor != "" {
			m.seen.sealsRefused++
		}
	} else if c.Restore.Step == command.RestoreUndo && res.Count > 0 {
		m.seen.undone++
	}
	return res
}

// settle lets an actor run until it waits for results, or has ended.
func (m *standbyModel) settle(i int) {
	synctest.Wait()
	a := m.actors[i]
	if len(a.result) == 0 {
		return
	}
	err := <-a.result
	a.kill()
	m.actors[i], m.late = nil, append(m.late, a.take()...)
	switch {
	case errors.Is(err, standby.ErrConflict):
		m.seen.conflicts++
	case err != nil && !errors.Is(err, ErrNotEmpty) && !errors.Is(err, context.Canceled):
		m.t.Fatalf("%s: actor %d: %v", m.name, i, err)
	}
}

func (m *standbyModel) kill(i int) {
	if a := m.actors[i]; a != nil {
		m.seen.kills++
		waiting := a.take()
		a.kill()
		<-a.result
		m.actors[i], m.late = nil, append(m.late, waiting...)
	}
}

func (m *standbyModel) compare() {
	state := m.parts[decider].Meta().Restore
	if progress := state.Progress; state.GivenUp || progress.Applied.Cursor == "" || progress.Applying.Cursor != "" && progress.Floor == 0 {
		return
	}
	m.seen.compared++
	_, want := m.point(state.Progress.Applied.Cursor)
	if difference := m.contents().difference(want); difference != "" {
		m.t.Fatalf("%s: the standby is at restore point %s, but %s", m.name, want.Cursor, difference)
	}
}

// finish does what an operator would after all those faults, and checks the promoted cluster.
func (m *standbyModel) finish() {
	s, ctx := m.node(m.memoryCluster), m.t.Context()
	status, err := s.Status(ctx)
	m.must(err)
	if status.State != standby.Promoting && status.Applied.Cursor == "" || status.State == standby.Undoing {
		m.must(s.r.GiveUp(ctx, m.id()))
		if difference := m.contents().difference(m.points[0]); difference != "" {
			m.t.Fatalf("%s: the standby is undone, but %s", m.name, difference)
		}
		status = standby.Status{Applying: m.points[3].Point}
	}
	_, at := m.point(status.Applied.Cursor)
	if status.Applying.Cursor != "" {
		_, to := m.point(status.Applying.Cursor)
		_, err = s.Load(ctx, at.Cursor, to.Point, to.step(at, false))
		m.must(err)
		at = to
	}
	promoted, err := s.Promote(ctx, at.promotion())
	m.must(err)
	if status.FirstVersion != 0 && promoted.FirstVersion != status.FirstVersion || promoted.FirstVersion <= uint64(at.highest)+restoreGap {
		m.t.Fatalf("%s: the first version is %d, and was %d", m.name, promoted.FirstVersion, status.FirstVersion)
	}
	for _, msg := range m.late {
		m.deliver(msg)
	}
	if difference := m.contents().difference(at); difference != "" {
		m.t.Fatalf("%s: the cluster is promoted at restore point %s, but %s", m.name, at.Cursor, difference)
	}
	m.checkPromoted(command.Version(promoted.FirstVersion))
}

// checkPromoted wants that every partition takes writes with new versions, and lets everything expire that has a TTL.
func (m *standbyModel) checkPromoted(first command.Version) {
	m.clock += storage.IdempotencyTTL
	for p := range ring.PartitionID(len(m.parts)) {
		if res := m.run(p, &command.Command{Kind: command.KindPut, Key: []byte("new")}); res.Version < first {
			m.t.Fatalf("%s: a put after the promotion is %v with version %d, want at least %d", m.name, res.Status, res.Version, first)
		}
		m.run(p, &command.Command{Kind: command.KindExpire, Limit: storage.MaxExpire})
		m.run(p, &command.Command{Kind: command.KindGC, Limit: storage.MaxGC})
		v := m.engine.View()
		err := storage.Verify(v, p)
		v.Close()
		m.must(err)
	}
	left := m.contents()
	for key, k := range left.keys {
		if k.ttl != 0 {
			m.t.Fatalf("%s: key %s does not expire after the promotion", m.name, key)
		}
	}
	if len(left.responses) > 0 {
		m.t.Fatalf("%s: %d idempotency keys do not expire", m.name, len(left.responses))
	}
}
