package gossip_test

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/internal/network"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/ring"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// timeout is how long a test waits for an expected event.
const timeout = 20 * time.Second

// member is a Gossip under test.
type member struct {
	*gossip.Gossip
	changed chan struct{} // receives a token after every OnChange
	log     *logRecorder

	mu   sync.Mutex
	meta gossip.Meta
}

func cluster(n byte) (id [16]byte) {
	id[0] = n
	return id
}

func metaOf(n byte, clusterID [16]byte) gossip.Meta {
	return gossip.Meta{
		Cluster: clusterID, UUID: [16]byte{15: n}, Node: ring.NodeID(n), Epoch: 1,
		HTTP: fmt.Sprintf("127.0.0.1:%d", 8080+int(n)), Peer: fmt.Sprintf("127.0.0.1:%d", 7000+int(n)), Name: fmt.Sprintf("n%d", n),
	}
}

// start starts a member with short intervals. An empty bind selects a free port.
func start(t *testing.T, meta gossip.Meta, bind string, join ...string) *member {
	t.Helper()
	return startOn(t, nil, meta, bind, join...)
}

type startFunc func(t *testing.T, meta gossip.Meta, bind string, join ...string) *member

// inVirtualTime gives a test a start on a network in memory. There no probe fails because the machine is busy, and no other program takes
// the port of a stopped member.
func inVirtualTime(t *testing.T, test func(t *testing.T, start startFunc)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // memberlist does not wait for its goroutines
		host, port := memnet.New(1, 100*time.Microsecond).Host(netip.MustParseAddr("127.0.0.1")), 7000
		test(t, func(t *testing.T, meta gossip.Meta, bind string, join ...string) *member {
			port++
			return startOn(t, host, meta, cmp.Or(bind, fmt.Sprint("127.0.0.1:", port)), join...)
		})
	})
}

func startOn(t *testing.T, on network.Sockets, meta gossip.Meta, bind string, join ...string) *member {
	t.Helper()
	m := &member{changed: make(chan struct{}, 1), log: &logRecorder{wrote: make(chan struct{}, 1)}, meta: meta}
	if bind == "" {
		bind = "127.0.0.1:0"
	}
	var err error
	m.Gossip, err = gossip.Start(gossip.Config{
		Network: on,
		Bind:    bind,
		Join:    join,
		Meta: func() gossip.Meta {
			m.mu.Lock()
			defer m.mu.Unlock()
			return m.meta
		},
		OnChange: func() {
			select {
			case m.changed <- struct{}{}:
			default:
			}
		},
		Logger:          slog.New(slog.NewTextHandler(m.log, &slog.HandlerOptions{Level: slog.LevelWarn})),
		ProbeInterval:   100 * time.Millisecond,
		GossipInterval:  20 * time.Millisecond,
		SyncInterval:    200 * time.Millisecond,
		ForgetDeadAfter: 100 * time.Millisecond,
		RejoinMin:       20 * time.Millisecond,
		RejoinMax:       200 * time.Millisecond,
		StreamTimeout:   2 * time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.stop(t) })
	return m
}

// stop stops the member without an announcement, like a crash.
func (m *member) stop(t *testing.T) {
	if err := m.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
}

// await waits until names returns want.
func (m *member) await(t *testing.T, want string) {
	t.Helper()
	timeout := time.After(timeout)
	for {
		if m.names() == want {
			return
		}
		select {
		case <-m.changed:
		case <-timeout:
			t.Fatalf("members %q, want %q", m.names(), want)
		}
	}
}

// names lists the members in order, dead ones with a minus.
func (m *member) names() string {
	var names []string
	for _, other := range m.Members() {
		name := other.Name
		if !other.Alive {
			name = "-" + name
		}
		names = append(names, name)
	}
	return strings.Join(names, " ")
}

type logRecorder struct {
	wrote chan struct{} // receives a token after every line
	mu    sync.Mutex
	lines []string
}

func (l *logRecorder) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(p))
	select {
	case l.wrote <- struct{}{}:
	default:
	}
	return len(p), nil
}

// await waits for a line that contains text.
func (l *logRecorder) await(t *testing.T, text string) {
	t.Helper()
	timeout := time.After(timeout)
	for l.with(text) == 0 {
		select {
		case <-l.wrote:
		case <-timeout:
			t.Fatalf("no line with %q", text)
		}
	}
}

// with counts the lines that contain text.
func (l *logRecorder) with(text string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		if strings.Contains(line, text) {
			n++
		}
	}
	return n
}

// Three nodes find each other through one of them.
func TestMembersFindEachOther(t *testing.T) {
	c1 := cluster(1)
	a := start(t, metaOf(1, c1), "")
	b := start(t, metaOf(2, c1), "", a.Addr())
	c := start(t, metaOf(3, c1), "", a.Addr())
	for _, m := range []*member{a, b, c} {
		m.await(t, "n1 n2 n3")
	}
	for _, got := range c.Members() {
		if want := metaOf(got.UUID[15], c1); got.Meta != want || got.Since.IsZero() {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	if got := c.Members()[0].Addr; got != a.Addr() {
		t.Errorf("the address of n1 is %s, want %s", got, a.Addr())
	}
}

// Host names in Bind and Join are resolved.
func TestNamesAreResolved(t *testing.T) {
	a := start(t, metaOf(1, cluster(1)), "localhost:0")
	host, port, err := net.SplitHostPort(a.Addr())
	if err != nil || !net.ParseIP(host).IsLoopback() {
		t.Fatalf("bound to %s, %v", a.Addr(), err)
	}
	b := start(t, metaOf(2, cluster(1)), "localhost:0", net.JoinHostPort("localhost", port))
	a.await(t, "n1 n2")
	b.await(t, "n1 n2")
}

// A node finds another one that starts later.
func TestStartInAnyOrder(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, start startFunc) {
		probe := start(t, metaOf(9, cluster(9)), "")
		free := probe.Addr()
		probe.stop(t)
		a := start(t, metaOf(1, cluster(1)), "", free)
		b := start(t, metaOf(2, cluster(1)), free)
		a.await(t, "n1 n2")
		b.await(t, "n1 n2")
	})
}

// A killed node is detected. When it returns at its old address, the others find it, although it has no Join addresses and
// memberlist has forgotten it.
func TestLostMemberIsFoundAgain(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, start startFunc) {
		a := start(t, metaOf(1, cluster(1)), "")
		b := start(t, metaOf(2, cluster(1)), "", a.Addr())
		c := start(t, metaOf(3, cluster(1)), "", a.Addr())
		a.await(t, "n1 n2 n3")
		c.await(t, "n1 n2 n3")
		addr := b.Addr()
		b.stop(t)
		a.await(t, "n1 -n2 n3")
		c.await(t, "n1 -n2 n3")
		b = start(t, metaOf(2, cluster(1)), addr)
		for _, m := range []*member{a, b, c} {
			m.await(t, "n1 n2 n3")
		}
	})
}

// All others return after memberlist has forgotten them, as after a long network partition.
func TestAllLostMembersAreFoundAgain(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, start startFunc) {
		a := start(t, metaOf(1, cluster(1)), "")
		b := start(t, metaOf(2, cluster(1)), "", a.Addr())
		c := start(t, metaOf(3, cluster(1)), "", a.Addr())
		a.await(t, "n1 n2 n3")
		addrB, addrC := b.Addr(), c.Addr()
		b.stop(t)
		c.stop(t)
		a.await(t, "n1 -n2 -n3")
		b = start(t, metaOf(2, cluster(1)), addrB)
		c = start(t, metaOf(3, cluster(1)), addrC)
		for _, m := range []*member{a, b, c} {
			m.await(t, "n1 n2 n3")
		}
	})
}

func TestMemberReturnsWithNewAddress(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, start startFunc) {
		a := start(t, metaOf(1, cluster(1)), "")
		b := start(t, metaOf(2, cluster(1)), "", a.Addr())
		a.await(t, "n1 n2")
		old := b.Addr()
		b.stop(t)
		b = start(t, metaOf(2, cluster(1)), "", a.Addr())
		timeout := time.After(timeout)
		for {
			if m := a.Members()[1]; m.Alive && m.Addr == b.Addr() && m.Addr != old {
				return
			}
			select {
			case <-a.changed:
			case <-timeout:
				t.Fatalf("members %+v", a.Members())
			}
		}
	})
}

// A process detects another one with its UUID that the other members heard of first.
func TestDuplicateAddrs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, start startFunc) {
		a := start(t, metaOf(1, cluster(1)), "")
		first := start(t, metaOf(2, cluster(1)), "", a.Addr())
		a.await(t, "n1 n2")
		first.await(t, "n1 n2")
		meta := metaOf(2, cluster(1))
		meta.Peer = "127.0.0.1:1"
		second := start(t, meta, "", a.Addr())
		second.await(t, "n1 n2")
		second.Exchange()
		if got, want := second.DuplicateAddrs(), []string{first.Members()[1].Peer}; !slices.Equal(got, want) {
			t.Errorf("the other process is at %v, want %v", got, want)
		}
		if got := a.DuplicateAddrs(); got != nil {
			t.Errorf("a node with a unique UUID: %v", got)
		}
	})
}

// Unresponsive addresses do not delay the search at others.
func TestUnresponsiveAddresses(t *testing.T) {
	a := start(t, metaOf(1, cluster(1)), "")
	var join []string
	for range 15 {
		ln, err := net.Listen("tcp", "127.0.0.1:0") // never accepts
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		join = append(join, ln.Addr().String())
	}
	start(t, metaOf(2, cluster(1)), "", append(join, a.Addr())...)
	a.await(t, "n1 n2")
}

func TestLeave(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, start startFunc) {
		a := start(t, metaOf(1, cluster(1)), "")
		b := start(t, metaOf(2, cluster(1)), "", a.Addr())
		a.await(t, "n1 n2")
		b.await(t, "n1 n2")
		if err := b.Leave(5 * time.Second); err != nil {
			t.Error(err)
		}
		b.stop(t)
		a.await(t, "n1 -n2")
	})
}

func TestMetaSpreads(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, start startFunc) {
		a := start(t, metaOf(1, cluster(1)), "")
		b := start(t, metaOf(2, cluster(1)), "", a.Addr())
		b.await(t, "n1 n2")
		a.mu.Lock()
		a.meta.Epoch, a.meta.Name = 77, "renamed"
		a.mu.Unlock()
		if err := a.UpdateMeta(); err != nil {
			t.Fatal(err)
		}
		b.await(t, "renamed n2")
		if got := b.Members()[0]; got.Epoch != 77 {
			t.Errorf("epoch %d", got.Epoch)
		}
		a.await(t, "renamed n2")
	})
}

// Nodes of two clusters refuse each other and log that once. A node without a cluster may talk to both.
func TestForeignClusterIsRefused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, start startFunc) {
		a := start(t, metaOf(1, cluster(1)), "")
		b := start(t, metaOf(2, cluster(2)), "", a.Addr())
		fresh := start(t, metaOf(3, cluster(0)), "", a.Addr(), b.Addr())
		a.await(t, "n1 n3")
		b.await(t, "n2 n3")
		fresh.await(t, "n1 n2 n3")
		for _, m := range []*member{a, b} {
			m.log.await(t, "refused the gossip of another cluster")
		}
		fresh.mu.Lock()
		fresh.meta.Cluster = cluster(2)
		fresh.mu.Unlock()
		if err := fresh.UpdateMeta(); err != nil {
			t.Fatal(err)
		}
		fresh.await(t, "n2 n3") // it has joined one of them and no longer lists the other
		a.log.await(t, "name=n2")
		b.log.await(t, "name=n1")
		for _, m := range []*member{a, b} {
			if n := m.log.with("refused the gossip of another cluster"); n != 1 {
				t.Errorf("the refusal was logged %d times", n)
			}
		}
	})
}

func TestMetaTooLarge(t *testing.T) {
	meta := metaOf(1, cluster(1))
	m := start(t, meta, "")
	m.mu.Lock()
	m.meta.Name = strings.Repeat("x", 512)
	m.mu.Unlock()
	if err := m.UpdateMeta(); !errors.Is(err, gossip.ErrMetaTooLarge) {
		t.Errorf("UpdateMeta: %v", err)
	}
	if got := m.Members()[0].Meta; got != meta {
		t.Errorf("the old metadata was replaced: %+v", got)
	}
	meta.HTTP = strings.Repeat("h", 512)
	_, err := gossip.Start(gossip.Config{Bind: "127.0.0.1:0", Meta: func() gossip.Meta { return meta }})
	if !errors.Is(err, gossip.ErrMetaTooLarge) {
		t.Errorf("Start: %v", err)
	}
}

func TestStartRefuses(t *testing.T) {
	meta := func() gossip.Meta { return metaOf(1, cluster(1)) }
	for name, cfg := range map[string]gossip.Config{
		"no Meta":        {Bind: "127.0.0.1:0"},
		"no port":        {Bind: "127.0.0.1", Meta: meta},
		"no such port":   {Bind: "127.0.0.1:65536", Meta: meta},
		"no UUID":        {Bind: "127.0.0.1:0", Meta: func() gossip.Meta { return gossip.Meta{} }},
		"crossed bounds": {Bind: "127.0.0.1:0", Meta: meta, RejoinMin: time.Minute},
	} {
		if g, err := gossip.Start(cfg); err == nil {
			t.Errorf("%s: started at %s", name, g.Addr())
			_ = g.Close()
		}
	}
}
