//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/workload"
	"github.com/ringkv/ringkv/storage/engine"
)

// world is one run. One goroutine, which plays the faults and the operator, owns its fields and those of its nodes.
type world struct {
	*trace
	t       *testing.T
	shape   shape
	scratch string
	rng     *rand.Rand // of the current step
	diskRNG *rand.Rand // shared by all disks
	net     *memnet.Network
	secret  secret.Secret

	large         bool // see enlarge
	distances     distances
	foundingLevel feature.Level // 0: the newest
	noArbiter     bool          // transactions take no turns
	logInFiles    bool          // raft logs are real files, so they do not count as heap. No fault of a disk reaches them

	nodes     []*node // also those that have left
	elsewhere int     // so many numbers of nodes belong to other sites
	processes sync.WaitGroup
	desk      *memnet.Host // the operator's; no fault cuts it off
	clients   []*client.Client
	load      *workload.Workload
	tokens    []*token
	loadToken string    // of the workload's clients; "" for the operator's credential
	backups   []*backup // those that succeeded

	loadTokenID  string // set if the run may limit that token
	group        *consumerGroup
	standby      *standbySite // nil until an action starts it
	liveRestores []*liveRestore
	waits        int     // see mayWait
	oracle       *oracle // nil while there is none

	source *world // of a standby in a random run

	// Any goroutine may read these two.
	vacuumer    atomic.Pointer[vacuumer] // nil if there is none
	changesLost atomic.Bool              // an action has begun after which a change log may lack changes

	lastReset time.Time // of the connections of a node

	indexed bool     // the cluster has probeIndex. It is set before the oracle starts
	damaged sync.Map // has the names of the nodes whose tables were ever damaged. Any goroutine may read it

	replicas      int   // the cluster's number; shape.replicas is the first one, and stays the flag of all nodes
	maybeReplicas []int // the numbers that it may have after a change of unknown outcome, until it is whole

	changed   bool // since the cluster was last whole, members or the number of replicas may have changed
	destroyed bool // since then, a disk was destroyed or may have been replaced
	suspended bool // since then, a suspension was requested
	limited   bool // since then, a limit for loadToken was requested
	flipped   *node
	ruined    bool // faults may have destroyed a majority, so nothing has to work any more
}

// node is a machine, and what the operator wants of it.
type node struct {
	name, zone string
	version    string // of its build; "" for the default
	ip         netip.Addr
	join       []string
	expect     int
	admin      *client.Client // talks only to this node

	disk      *testDisk
	volume    *testDisk // the real disk, while the node runs without it
	spare     *testDisk // the disk with which it ran meanwhile
	process   *process  // nil while it is down
	restartAt time.Time

	drained, removed bool // as the operator wants it
	mayLeave         bool // a request to remove it was sent
	lost             bool // it never starts again
	left             bool
}

func (n *node) addr(port string) string { return net.JoinHostPort(n.ip.String(), port) }
func (n *node) http() string            { return n.addr("8080") }
func (n *node) gossip() string          { return n.addr("7946") }
func (n *node) String() string          { return n.name }

func (n *node) present() bool { return !n.left && !n.lost }
func (n *node) running() bool { return n.process != nil }
func (n *node) down() bool    { return n.present() && n.process == nil }

// takesReplicas reports whether the operator wants replicas on n.
func (n *node) takesReplicas() bool { return n.present() && !n.drained && !n.removed }

// Addresses are from the ranges for documentation. Nothing is sent to them outside this process.
func nodeIP(i int) netip.Addr   { return netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}) }
func clientIP(i int) netip.Addr { return netip.AddrFrom4([4]byte{198, 51, 100, byte(i)}) }

func newWorld(t *testing.T, s shape, tr *trace, scratch string) *world {
	time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))) // virtual time begins before certificates are valid
	tr.Start = time.Now()
	w := &world{trace: tr, t: t, shape: s, replicas: s.replicas, scratch: scratch, net: memnet.New(s.seed, s.latency), secret: secret.New()}
	w.rng = rand.New(rand.NewPCG(s.seed, 1))
	w.diskRNG = seed.New(s.seed, "disks")
	w.desk = w.net.Host(clientIP(200))
	if s.indexes {
		tr.Forbids = w.rebuildsWithoutCause
	}
	return w
}

func (w *world) must(err error) {
	if err != nil {
		panic(err)
	}
}

func (w *world) run() {
	if w.shape.upgrades {
		w.foundingLevel = feature.Oldest
	}
	w.form()
	if !w.makeWhole() {
		return
	}
	w.useLoadToken()
	queries := w.useIndexes()
	switch {
	case *totalsFlag:
		w.load = w.startWorkload(workload.OldKeys | workload.Archiver | workload.Totals | queries)
	case *readsFlag || *queriesFlag:
		w.load = w.startWorkload(workload.OldKeys | workload.Archiver | queries)
	default:
		w.load = w.startWorkload(workload.All | workload.Totals | queries)
		w.load.StartVolleys() // the other clients draw only a few in a short run
	}
	if w.shape.upgrades {
		w.upgradeBesideClients()
	}
	w.playFaults()
}

// playFaults plays the steps of the shape beside the workload, a consumer group and the oracle. Then it ends these, and checks the results.
func (w *world) playFaults() {
	w.group = w.startConsumerGroup()
	oracle := w.startOracle(true)
	oracle.requireLag("the archive", w.load.ArchiveLag, "archive_behind", "default")
	oracle.requireLag("the consumer group", func() time.Duration { return w.group.lag(oracle.ctx) }, "group_behind", groupPositions)
	w.startVacuumer()
	for step := 0; step < w.shape.steps && !w.failed(); step++ {
		w.rng = rand.New(rand.NewPCG(w.shape.seed, uint64(step)+2))
		w.pass(pick(w.rng, 0, between(w.rng, 0, time.Second), between(w.rng, 0, 5*time.Second), between(w.rng, 0, 15*time.Second)))
		if *crowdsFlag > 0 && step%*crowdsFlag == 0 {
			w.load.Rush()
		}
		w.slowBuilds(step)
		w.act()
	}
	w.pass(3 * time.Second)
	whole := !w.failed() && w.makeWhole()
	w.stopOracle()
	w.stopVacuumer()
	w.load.Stop()
	if whole {
		w.checkConsumerGroup()
		w.checkLiveRestores()
		w.vacuumAtLast()
	}
	w.group.stop() // like the watches, its clients have the address that the restored cluster gets
	if !w.failed() {
		w.readEverything(whole) // it ends the watches and the archiver
	}
	if whole && w.indexed && !w.failed() {
		w.verifyEntries()
	}
	if w.standby != nil && !w.failed() {
		w.standby.takeOver()
	}
	if !w.failed() {
		w.searchAfterVacuums() // before the node of a restore is added
		w.checkBackups()
	}
	w.load.Check()
}

// end stops everything. synctest then fails the run if a goroutine is left.
func (w *world) end() {
	if w.elsewhere == 0 { // all sites share the trace
		w.add("simulated seconds", int(w.now().Seconds()))
	}
	if w.standby != nil {
		w.standby.end()
	}
	for _, c := range w.clients {
		c.Close()
	}
	w.mendNetwork()
	w.mendDisks()
	for _, n := range w.filter((*node).running) {
		n.process.stop()
	}
	w.processes.Wait()
	time.Sleep(time.Minute) // memberlist does not wait for its goroutines
	if w.failed() {
		w.t.Fail()
	}
}

// form starts the first nodes.
func (w *world) form() {
	for range w.shape.nodes {
		w.addNode()
	}
	for i, n := range w.nodes {
		switch {
		case w.shape.expect && len(w.nodes) > 1:
			n.join, n.expect = w.gossipAddrs(), len(w.nodes)
		case i > 0:
			n.join = w.gossipAddrs()
		}
		w.start(n)
	}
}

func (w *world) addNode() *node {
	i := w.elsewhere + len(w.nodes) + 1
	n := &node{name: fmt.Sprint("n", i), ip: nodeIP(i), disk: w.newDisk()}
	if w.shape.zones > 0 {
		n.zone = fmt.Sprint("z", w.rng.IntN(w.shape.zones))
	}
	if w.shape.zones > 0 && (w.large || w.shape.evenZones) { // in a large run they are the regions
		n.zone = fmt.Sprint("z", (i-1)%w.shape.zones)
	}
	n.admin = w.newAdmin(n)
	w.nodes = append(w.nodes, n)
	return n
}

func (w *world) newAdmin(n *node) *client.Client {
	return w.newClient(w.desk, client.Config{Nodes: []string{n.http()}, Direct: true, MaxAttempts: 2})
}

func (w *world) gossipAddrs() (addrs []string) {
	for _, n := range w.filter((*node).present) {
		addrs = append(addrs, n.gossip())
	}
	return addrs
}

// newClient returns a client on a host. Without a token in cfg it has the operator's.
func (w *world) newClient(host *memnet.Host, cfg client.Config) *client.Client {
	cfg.Network = host
	cfg.OnMisfits = func(api.Misfits) {} // the workload writes them on purpose
	if w.shape.tls {
		cfg.TLS = secret.ClientTLS([]secret.Secret{w.secret})
		if cfg.Token == "" {
			cfg.Token = w.secret.Operator()
		}
	}
	c, err := client.New(cfg)
	w.must(err)
	w.clients = append(w.clients, c)
	return c
}

func (w *world) filter(keep func(*node) bool) []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return !keep(n) })
}

// any draws a node of those that keep accepts. It returns nil if there is none.
func (w *world) any(keep func(*node) bool) *node {
	if nodes := w.filter(keep); len(nodes) > 0 {
		return pick(w.rng, nodes...)
	}
	return nil
}

// within returns a context for a request of the operator.
func (w *world) within(d time.Duration) context.Context {
	w.Beats.Add(1)
	ctx, cancel := context.WithTimeout(w.t.Context(), d)
	w.t.Cleanup(cancel)
	return ctx
}

func (w *world) start(n *node) {
	if w.large { // the client has many idle connections to the last process, and notices the end of each only by a request
		n.admin = w.newAdmin(n)
	}
	n.process, n.restartAt = w.startProcess(n), time.Time{}
	if w.oracle != nil {
		w.oracle.started(n)
	}
}

// kill ends a process at this instant. A goroutine cannot be killed, so the process is cut off from the network and then stops in order,
// on a disk that nobody uses again. The node keeps a copy of the disk as it was at the kill.
func (w *world) kill(n *node, powerLoss bool) {
	synctest.Wait()
	if w.reap(n); n.process == nil {
		return
	}
	p := n.process
	p.killed.Store(true)
	n.process, n.disk = nil, w.remains(p.disk)
	if powerLoss {
		n.disk.log.Crash(w.rng)
		p.host.PowerOff()
	} else {
		p.host.Kill()
	}
	p.disk.fsync.Store(0)
	p.stop()
	w.processes.Go(func() {
		<-p.ended
		os.RemoveAll(p.disk.dir)
	})
}

// pass lets time pass. Meanwhile nodes that stopped by themselves are started again, as a service manager would.
func (w *world) pass(d time.Duration) {
	for end := time.Now().Add(d); ; {
		w.Beats.Add(1)
		for _, n := range w.nodes {
			if w.reap(n); n.down() && !n.restartAt.IsZero() && time.Now().After(n.restartAt) {
				w.start(n)
			}
		}
		w.tellOracle()
		w.searchAfterVacuums()
		if !time.Now().Before(end) || w.failed() {
			return
		}
		time.Sleep(min(time.Until(end), 500*time.Millisecond))
	}
}

// reap notices that the process of n has stopped by itself, and judges the reason.
func (w *world) reap(n *node) {
	p := n.process
	if p == nil || !p.hasEnded() {
		return
	}
	w.event("%v stopped by itself: %v", n, p.err)
	n.process, n.restartAt = nil, time.Now().Add(2*time.Second)
	hasLeft := p.err == nil || errors.Is(p.err, meta.ErrLeft)
	switch {
	case hasLeft && n.mayLeave:
		n.left = true
	case hasLeft && n.spare != nil: // the cluster had admitted the empty disk
		n.disk, n.spare = n.spare, nil
	case errors.Is(p.err, engine.ErrCorrupt):
		w.fail("%v stopped because of damage, instead of repairing it: %v", n, p.err)
	case w.isExpected(p):
	default:
		w.fail("%v stopped without a cause: %v", n, p.err)
	}
}

// isExpected reports whether a process ended with an error that a fault explains, and that another start may mend.
func (w *world) isExpected(p *process) bool {
	switch {
	case p.disk.failed.Swap(false):
		return true
	case errors.Is(p.err, diskspace.ErrFull):
		return p.node.Load() == nil // it refused to start
	default:
		return p.err != nil && !p.isMember() && strings.Contains(p.err.Error(), "join cluster: refused")
	}
}

// giveEmptyDisk gives a node that is down an empty disk. It must then join: with --expect, empty nodes could form a second cluster.
func (w *world) giveEmptyDisk(n *node) {
	n.disk, n.join, n.expect = w.newDisk(), w.gossipAddrs(), 0
	w.changed, w.destroyed = true, true
}
