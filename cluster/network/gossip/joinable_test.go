package gossip_test

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/memnet"
)

func emptyMeta(n byte) gossip.Meta {
	m := metaOf(n, cluster(0))
	m.Node = 0
	return m
}

// wantJoinable lets gossip settle, and checks the names of the other nodes in Joinable.
func (m *member) wantJoinable(t *testing.T, want string) {
	t.Helper()
	time.Sleep(5 * time.Second)
	var names []string
	for _, other := range m.Joinable() {
		if other.Addr != m.Addr() {
			names = append(names, other.Name)
		}
	}
	if got := strings.Join(names, " "); got != want {
		t.Errorf("joinable are %q, want %q; the members are %q", got, want, m.names())
	}
}

// A cluster dials n2, which has an address that it has used. n3 is sent to n2, and hears of the cluster there.
func TestClusterThatDialsANodeIsNotJoinable(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, start startFunc) {
		dialed := start(t, emptyMeta(2), "")
		start(t, metaOf(1, cluster(1)), "", dialed.Addr())
		sent := start(t, emptyMeta(3), "", dialed.Addr())
		dialed.await(t, "n1 n2 n3")
		sent.await(t, "n1 n2 n3")
		dialed.wantJoinable(t, "")
		sent.wantJoinable(t, "n2")

		dialed.become(t, metaOf(2, cluster(1)))
		sent.wantJoinable(t, "n1 n2")
	})
}

// The balancer leads to the node itself, to another empty node, and only then to a member.
func TestClusterBehindABalancerIsJoinable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // memberlist does not wait for its goroutines
		host := memnet.New(1, 100*time.Microsecond).Host(netip.MustParseAddr("127.0.0.1"))
		const balancer, own = "127.0.0.1:7000", "127.0.0.1:7004"
		first := startOn(t, host, metaOf(1, cluster(1)), "127.0.0.1:7001")
		startOn(t, host, metaOf(2, cluster(1)), "127.0.0.1:7002", first.Addr())
		empty := startOn(t, host, emptyMeta(3), "127.0.0.1:7003")
		host.Balance(t, balancer, own, empty.Addr(), first.Addr())
		startOn(t, host, emptyMeta(4), own, balancer).wantJoinable(t, "n1 n2 n3")
	})
}

// A container has copied the settings of the first node, so it advertises the address in its Join. It must find that node all the same:
// otherwise it cannot tell the operator whose address it has taken.
func TestNodeAtTheOwnAdvertisedAddressIsJoinable(t *testing.T) {
	first, changed := start(t, metaOf(1, cluster(1)), ""), make(chan struct{}, 1)
	g, err := gossip.Start(gossip.Config{
		Bind: "127.0.0.1:0", Advertise: first.Addr(), Join: []string{first.Addr()},
		Meta: func() gossip.Meta { return emptyMeta(2) }, OnChange: func() { routine.Signal(changed) },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	for end := time.After(timeout); len(g.Joinable()) == 0; {
		select {
		case <-changed:
		case <-end:
			t.Fatalf("nothing is joinable; the members are %+v", g.Members())
		}
	}
	if got := g.Joinable(); got[0].Name != "n1" {
		t.Errorf("joinable are %+v", got)
	}
}

// The machine of a removed member gets a new node, while the cluster still has that address in Join.
func TestMemberLeavesAnEmptyNodeAlone(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, start startFunc) {
		const reused = "127.0.0.1:7100"
		member := start(t, metaOf(1, cluster(1)), "", reused)
		<-member.Searched()
		empty := start(t, emptyMeta(2), reused)
		time.Sleep(5 * time.Second)
		if member.names() != "n1" || empty.names() != "n2" {
			t.Errorf("the member lists %q, the empty node %q", member.names(), empty.names())
		}
	})
}

// A member has heard of a node while that was empty. The node then forms a cluster of its own.
func TestNodeThatHasJoinedAnotherClusterIsForeign(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, start startFunc) {
		other := start(t, emptyMeta(2), "")
		member := start(t, metaOf(1, cluster(1)), "", other.Addr())
		member.await(t, "n1 n2")
		other.become(t, metaOf(2, cluster(2)))
		member.await(t, "n1")
		time.Sleep(5 * time.Second)
		if got := member.ForeignJoins(); got[other.Addr()] == "" {
			t.Errorf("other clusters are at %v", got)
		}
	})
}

func (m *member) become(t *testing.T, meta gossip.Meta) {
	t.Helper()
	m.mu.Lock()
	m.meta = meta
	m.mu.Unlock()
	if err := m.UpdateMeta(); err != nil {
		t.Fatal(err)
	}
}
