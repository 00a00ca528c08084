// Package balancer measures the nodes, applies the rule of package leaders, and passes the result on to this node.
//
// Every node probes the other ones in turn, eight a second. The answer has that node's figures, the nodes that it finds sick, and the
// newest plan that it knows. A node is sick if any node finds it so. A node that knows of a sick one, or has made a plan, raises the
// alarm in its probes. Then all nodes probe all others every second, so that they agree at once.
//
// A probe also says how long an fsync of its sender takes, for the bound of admission. If that doubles or halves, the node probes all
// others at once.
//
// The leader of the metadata group makes the plans, which move leaders for their load. Nothing is stored: a node that starts learns
// everything from its first answer.
package balancer

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/leaders"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

const (
	// A link is probed at most once a second, and at every probeInterval while any of its last probes was late.
	probeInterval   = 200 * time.Millisecond
	probesPerSecond = int(time.Second / probeInterval)
	probeTimeout    = 5 * time.Second

	quietProbes = 8               // links that a node probes in a second without an alarm
	alarmTime   = 2 * time.Second // for which an alarm lasts

	// A probe has an unused partition, a byte that may be alarm, and the microseconds of an fsync as u32.
	alarmAt, fsyncAt = 2, 3
	alarm            = 1

	figuresAge  = 4 * time.Second  // after which the figures of another node are not compared
	verdictsAge = 15 * time.Second // after which its verdicts are void
)

// Config is what a Balancer needs of its node. All fields are required.
type Config struct {
	Self    func() ring.NodeID
	Now     func() time.Duration // monotonic
	Router  *router.Router
	Peers   *transport.Transport
	Alive   func(id ring.NodeID) bool
	LowDisk func() []ring.NodeID
	// Advise is called when the advice has changed. It must not block.
	Advise func(leaders.Advice)
	Logger *slog.Logger
}

// Balancer is safe for concurrent use.
type Balancer struct {
	cfg          Config
	answer       atomic.Pointer[[]byte] // to probes: the last report of this node
	fsyncChanged chan struct{}          // has a token when fsync has changed much since announcedFsync

	mu             sync.Mutex // guards what follows
	meter          leaders.Meter
	fsync          fsyncFloor
	announcedFsync time.Duration // when all nodes were last probed for it
	fsyncs         map[ring.NodeID]heardFsync
	probing        map[ring.NodeID]bool // nodes with a probe in flight
	heard          map[ring.NodeID]heard
	plan           plan
	sick           []leaders.Verdict // of all nodes
	alarmUntil     time.Duration     // of an alarm that this node raises
	heardUntil     time.Duration     // of one that another node has raised

	// Run owns the following.
	judge  leaders.Judge
	turn   int    // counts the links that were due without an alarm
	bytes  uint64 // exchanged with other nodes until the last round
	advice leaders.Advice
}

// report is the answer to a probe. It travels as JSON, so that builds may add fields.
type report struct {
	Figures leaders.Figures   `json:"figures"`
	Sick    []leaders.Verdict `json:"sick,omitempty"` // by the node's own judge. Passing on those of others would keep them alive.
	Plan    plan              `json:"plan,omitzero"`
}

type heard struct {
	report
	askedAt time.Duration
}

// New returns a Balancer. Run and RunPlanner must run.
func New(cfg Config) *Balancer {
	b := &Balancer{
		cfg: cfg, fsyncChanged: make(chan struct{}, 1),
		probing: make(map[ring.NodeID]bool), heard: make(map[ring.NodeID]heard), fsyncs: make(map[ring.NodeID]heardFsync),
	}
	b.publish(report{})
	return b
}

// Answer returns the answer to a probe. It waits only for mu.
func (b *Balancer) Answer(from ring.NodeID, probe []byte) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(probe) > alarmAt && probe[alarmAt] == alarm {
		b.heardUntil = b.cfg.Now() + alarmTime
	}
	if len(probe) >= fsyncAt+4 {
		took := time.Duration(binary.BigEndian.Uint32(probe[fsyncAt:])) * time.Microsecond
		b.fsyncs[from] = heardFsync{took, b.cfg.Now()}
	}
	return *b.answer.Load()
}

// Fsync notes an fsync of the raft log.
func (b *Balancer) Fsync(took time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.meter.Fsync(took)
	b.fsync.add(took, b.cfg.Now())
	if b.fsync.value > 2*b.announcedFsync || b.fsync.value < b.announcedFsync/2 {
		b.announcedFsync = b.fsync.value
		routine.Signal(b.fsyncChanged)
	}
}

// Deposed notes that this node has lost a leadership that it did not hand over. That does not count while another node is sick:
// the leader may have needed that one for its majority.
func (b *Balancer) Deposed() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.ContainsFunc(b.sick, func(v leaders.Verdict) bool { return v.Node != b.cfg.Self() }) {
		b.meter.Deposed(b.cfg.Now())
	}
}

// Sick returns the sick nodes, ascending. The caller must not change the result.
func (b *Balancer) Sick() []leaders.Verdict {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.sick
}

// Run probes and judges until ctx ends.
func (b *Balancer) Run(ctx context.Context) {
	ticks := time.Tick(probeInterval)
	for tick := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-b.fsyncChanged:
			b.announceFsync()
		case <-ticks:
			b.onTick(tick)
			tick = (tick + 1) % probesPerSecond
		}
	}
}

// onTick does the work of one of the ticks of a second.
func (b *Balancer) onTick(tick int) {
	s := b.cfg.Router.State()
	if s == nil {
		return
	}
	if tick == probesPerSecond-1 {
		b.round(s)
	}
	probe := b.newProbe()
	for _, id := range b.beginProbes(b.links(s), tick == 0) {
		b.probe(id, probe)
	}
}

// links returns the nodes that this one has a stream to.
func (b *Balancer) links(s *meta.State) (links []ring.NodeID) {
	for i := range s.Nodes {
		if id := s.Nodes[i].ID; b.cfg.Peers.Connected(id) {
			links = append(links, id)
		}
	}
	return links
}

func (b *Balancer) newProbe() []byte {
	probe := router.AppendPartition(nil, 0)
	b.mu.Lock()
	defer b.mu.Unlock()
	var flag byte
	if b.cfg.Now() < b.alarmUntil {
		flag = alarm
	}
	return binary.BigEndian.AppendUint32(append(probe, flag), uint32(min(b.fsync.value, time.Hour).Microseconds()))
}

// beginProbes returns the links that are to be probed now.
func (b *Balancer) beginProbes(links []ring.NodeID, newSecond bool) []ring.NodeID {
	now := b.cfg.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	var due []ring.NodeID
	switch {
	case !newSecond:
	case len(links) <= quietProbes || now < max(b.alarmUntil, b.heardUntil):
		due = slices.Clone(links)
	default:
		for range quietProbes { // each node begins elsewhere
			due, b.turn = append(due, links[(int(b.cfg.Self())+b.turn)%len(links)]), b.turn+1
		}
	}
	links = slices.DeleteFunc(links, func(id ring.NodeID) bool { return b.probing[id] || b.meter.Late(id) == 0 && !slices.Contains(due, id) })
	for _, id := range links {
		b.probing[id] = true
	}
	return links
}

// probe overtakes other messages, and so does its answer. So its round trip is that of the network.
func (b *Balancer) probe(id ring.NodeID, probe []byte) {
	sent := b.cfg.Now()
	b.cfg.Router.SendUrgent(id, router.NumberProbe, time.Now().Add(probeTimeout), probe, func(body []byte, err error) {
		now := b.cfg.Now()
		var r report
		answered := err == nil && json.Unmarshal(body, &r) == nil
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.probing, id)
		switch {
		case answered:
			b.meter.Answered(id, now, now-sent)
			b.cfg.Router.NoteRoundTrip(id, now-sent)
			b.heard[id] = heard{r, sent}
			b.adopt(r.Plan)
		case err != nil && !transport.Unsent(err):
			b.meter.Lost(id)
		}
	})
}

// round judges the nodes.
func (b *Balancer) round(s *meta.State) {
	var members []ring.NodeID
	for _, n := range s.Present() {
		members = append(members, n.ID)
	}
	stats, now := b.cfg.Peers.Stats(), b.cfg.Now()
	bytes := stats.BytesSent + stats.BytesReceived

	b.mu.Lock()
	own := report{Figures: b.meter.EndSecond(now, bytes-b.bytes), Plan: b.plan}
	maps.DeleteFunc(b.fsyncs, func(_ ring.NodeID, f heardFsync) bool { return now-f.at > verdictsAge })
	figures, verdicts := b.recent(members, now)
	figures[b.cfg.Self()] = own.Figures
	own.Sick = b.judge.Round(members, figures)
	sick := leaders.Merge(own.Sick, verdicts)
	if b.sick = sick; len(sick) > 0 {
		b.alarmUntil = now + alarmTime
	}
	b.mu.Unlock()

	b.bytes = bytes
	b.publish(own)
	b.advise(s, sick, own.Plan.Moved)
}

// recent returns what the other members have said lately. The caller must hold mu.
func (b *Balancer) recent(members []ring.NodeID, now time.Duration) (map[ring.NodeID]leaders.Figures, []leaders.Verdict) {
	maps.DeleteFunc(b.heard, func(_ ring.NodeID, h heard) bool { return now-h.askedAt > verdictsAge })
	figures := make(map[ring.NodeID]leaders.Figures)
	var verdicts []leaders.Verdict
	for _, id := range members {
		h, ok := b.heard[id]
		if ok && now-h.askedAt <= figuresAge {
			figures[id] = h.Figures
		}
		verdicts = append(verdicts, h.Sick...)
	}
	return figures, verdicts
}

func (b *Balancer) publish(r report) {
	encoded, err := json.Marshal(r)
	if err != nil {
		panic("encode the answer to probes: " + err.Error()) // it has only numbers and strings
	}
	b.answer.Store(&encoded)
}

// advise passes on a new advice, and logs which nodes have fallen sick or recovered.
func (b *Balancer) advise(s *meta.State, sick []leaders.Verdict, moved leaders.Moved) {
	next := leaders.Advice{Moved: moved}
	for _, v := range sick {
		next.Sick = append(next.Sick, v.Node)
		if n, _ := s.Node(v.Node); !b.advice.IsSick(v.Node) {
			b.cfg.Logger.Warn("a node is degraded, so other nodes lead its partitions", "name", n.Name, "cause", string(v.Cause))
		}
	}
	for _, id := range b.advice.Sick {
		if n, _ := s.Node(id); !next.IsSick(id) {
			b.cfg.Logger.Info("a node is no longer degraded", "name", n.Name)
		}
	}
	if !slices.Equal(next.Sick, b.advice.Sick) || !maps.Equal(next.Moved, b.advice.Moved) {
		b.advice = next
		b.cfg.Advise(next)
	}
}
