// Package monitor tells operators how the cluster is: any node asks all others, and judges the answers by the rules of package health.
//
// A node counts its requests and fsyncs, and keeps the figures of the last hour (Recorder). It sends nothing by itself. A
// question to the cluster costs a call to each node, and questions that come within a second share one.
package monitor

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/leaders"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/transfer"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/reports"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/jobs"
)

const (
	// askTimeout is how long another node may take to answer. One that takes longer is left out.
	askTimeout = time.Second
	// sharedFor is how old an answer about the whole cluster may be.
	sharedFor = 500 * time.Millisecond
)

// Config is what a Monitor needs of its node. Sick, Lacks and the fields after it are optional.
type Config struct {
	Context  context.Context // ends when the node stops
	Self     func() ring.NodeID
	Member   func() bool
	Version  string
	Router   *router.Router
	Executor *executor.Executor
	Disk     *diskspace.Monitor
	Recorder *Recorder // of the node's requests and fsyncs

	Alive     func(id ring.NodeID) bool // whether some node reaches another one
	LowDisk   func() []ring.NodeID      // nodes that run, and whose disks are nearly full
	Sick      func() []leaders.Verdict
	Peers     func() []transport.PeerStatus
	Copies    func() []transfer.Copy
	Received  func() uint64 // bytes of copies since the start
	DataBytes func() int64  // that the node's storage takes
	Damaged   func() int    // replicas
	Unequal   func() []int  // partitions whose replicas differ, among those that this node leads; nil: it has compared none

	// Lacks returns the bytes of disk space that the node lacks for each copy that it has refused; nil: it refuses none.
	Lacks func() map[ring.PartitionID]int64

	Archives          func() []backups.Archive
	Vacuums           func() []vacuumstatus.Vacuum
	VacuumFailures    func() []vacuumstatus.Failure // set if Vacuums is
	ConsumerGroups    func() []reports.Group
	Standby           func() health.Standby // without Keys
	CertificateExpiry func() time.Time      // of HTTPS; nil: the node has no certificate that expires
	MetadataBehind    func() time.Duration  // see health.Figures
	CPUThrottled      func() time.Duration  // see cluster.Config

	Switchover    func(context.Context) (standby.Switchover, error) // at partition 0; it costs a log entry
	StandbyStatus func(context.Context) (standby.Status, error)     // at partition 0; it costs a log entry

	Indexes func(context.Context) []fieldindex.Status // it asks all nodes, unless there is no index

	WrongAddresses func() []health.WrongAddress // see health.Figures

	View func() engine.View // nil: the size of a partition is that of its keys and values

	Traffic *traffic.Board // nil: reports have no clients

	Jobs *jobs.Board
}

// Monitor is safe for concurrent use.
type Monitor struct {
	cfg     Config
	method  router.Method[query, report]
	flights singleflight.Group
	started time.Time

	settled atomic.Uint32 // epoch of a placement that all groups were found to match

	mu       sync.Mutex // guards what follows
	judged   health.Report
	judgedAt time.Time
	refusing bool                 // judged says that clients are refused
	holders  [][]ring.NodeID      // of the replicas of each partition, when the cluster was last judged
	since    map[string]time.Time // problems whose begin no fact tells: when this node first saw them
	figures  health.Figures       // those that come from the recorder
	figured  time.Time            // the step that they are of
	counted  []uint32             // requests of each partition, at the end of the last step
	load     []float64            // requests a second of each partition, in the last step

	throttling throttling
	dataBytes  []int64 // size of the storage at the end of each step of the last hour, the oldest first

	lastGroups groupsReport
	local      *health.Facts // what this node knows by itself
	localAt    time.Time
}

// New returns a Monitor, and has the router answer other nodes. Run must run.
func New(cfg Config) *Monitor {
	m := &Monitor{cfg: cfg, started: time.Now(), since: make(map[string]time.Time)}
	cfg.Router.SetMajority(m.HasMajority)
	cfg.Router.SetSick(func(id ring.NodeID) bool { return m.verdict(id).Node == id || slices.Contains(cfg.LowDisk(), id) })
	m.method = router.RegisterJSON(cfg.Router, router.NumberReport, m.report)
	return m
}

// Run ends a step of the recorder every 10 s, until the node stops.
func (m *Monitor) Run() {
	m.measureThrottling()
	for routine.Sleep(m.cfg.Context, time.Until(time.Now().Truncate(HistoryStep).Add(HistoryStep))) {
		m.measureData()
		m.refreshGroups()
		m.cfg.Recorder.EndStep(time.Now(), m.cfg.Disk.FreeBytes())
		m.measureLoad()
		m.measureThrottling()
		m.failingJobs() // forgets the failures that another problem explains, also if nobody asks
	}
}

// query is what a node asks another one. Both travel as JSON, so that builds may add fields.
type query struct {
	Health bool      `json:"health,omitempty"` // asks for the groups, copies and figures
	Load   bool      `json:"load,omitempty"`
	Sizes  bool      `json:"sizes,omitempty"` // with Health: see countStored
	End    time.Time `json:"end,omitzero"`    // of the last of Steps
	Steps  int       `json:"steps,omitempty"`
}

// report is a node's answer.
type report struct {
	Version string                `json:"version"`
	Epoch   uint32                `json:"epoch,omitempty"` // of the placement that the groups follow
	Groups  []worker.GroupMembers `json:"groups,omitempty"`
	Figures *health.Figures       `json:"figures,omitempty"`
	Copies  []transfer.Copy       `json:"copies,omitempty"` // that the node receives
	Load    []float64             `json:"load,omitempty"`   // requests a second of each partition, at this node
	Hot     *hotSpots             `json:"hot,omitempty"`
	Missing map[ring.NodeID]int64 `json:"missing,omitempty"` // nodes without a stream to this one, and for how many milliseconds
	Uptime  time.Duration         `json:"uptime,omitempty"`

	Lacks map[ring.PartitionID]int64 `json:"lacks,omitempty"` // see Config.Lacks

	IndexBytes map[ring.PartitionID]int64 `json:"index_bytes,omitempty"` // with Sizes: see indexBytes

	Samples   []*Sample `json:"samples,omitempty"` // of the steps in question, null for those that are not known
	DiskFree  int64     `json:"disk_free,omitempty"`
	DataBytes int64     `json:"data_bytes,omitempty"`
}

// report answers a query about this node.
func (m *Monitor) report(ctx context.Context, _ ring.PartitionID, q query) (report, error) {
	if q.Steps < 0 || q.Steps > HistorySteps {
		return report{}, router.ErrMalformed
	}
	r := report{Version: m.cfg.Version, Uptime: time.Since(m.started)}
	if q.Steps > 0 {
		r.Samples = m.cfg.Recorder.Until(q.End, q.Steps)
		r.DiskFree, r.DataBytes = m.cfg.Disk.FreeBytes(), m.cfg.DataBytes()
	}
	if q.Load {
		m.mu.Lock()
		r.Load = m.load
		m.mu.Unlock()
	}
	if !q.Health {
		return r, nil
	}
	groups, err := m.reportGroups(ctx)
	if err != nil {
		return report{}, err
	}
	r.Epoch, r.Groups = groups.epoch, slices.Clone(groups.members)
	r.Copies, r.Figures, r.Missing = m.cfg.Copies(), m.nodeFigures(time.Now()), make(map[ring.NodeID]int64)
	if s := m.cfg.Router.State(); q.Sizes && s != nil && m.cfg.View != nil {
		v := m.cfg.View()
		defer v.Close()
		countStored(v, r.Groups, s.Partitions)
		r.IndexBytes = indexBytes(v, r.Groups)
	}
	if m.cfg.Lacks != nil {
		r.Lacks = m.cfg.Lacks()
	}
	for _, p := range m.cfg.Peers() {
		if !p.Connected {
			r.Missing[p.ID] = time.Since(p.Since).Milliseconds()
		}
	}
	if q.Load {
		err = m.addHotSpots(ctx, &r)
	}
	return r, err
}

// answer is what is known of a member after it was asked.
type answer struct {
	node   meta.Node
	alive  bool
	report *report // nil if it did not answer
}

// members returns all members in the order of their names, without reports.
func (m *Monitor) members(s *meta.State) (out []answer) {
	for _, n := range s.Present() {
		out = append(out, answer{node: n, alive: m.cfg.Alive(n.ID)})
	}
	slices.SortFunc(out, func(a, b answer) int { return strings.Compare(a.node.Name, b.node.Name) })
	return out
}

// ask asks all members at once. They come in the order of their names.
func (m *Monitor) ask(ctx context.Context, s *meta.State, q query) []answer {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	out := m.members(s)
	router.FanOut(len(out), func(i int) {
		if !out[i].alive {
			return
		}
		if r, err := router.CallNode(ctx, m.cfg.Router, out[i].node.ID, &m.method, 0, q); err == nil {
			out[i].report = &r
		}
	})
	return out
}
