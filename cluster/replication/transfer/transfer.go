// Package transfer sends snapshots of partitions between nodes over HTTP on the peer port.
//
// raft asks for a snapshot when a member needs entries that are no longer in the log. The leader opens an engine view, gives it a
// random ID and offers it. The member fetches the view in pieces of 1 MiB into a file, verifies and syncs the file, and then hands
// the raft message to its worker. A member with a damaged replica fetches a snapshot in the same way.
//
//	PUT  /peer/v1/snapshot/{group}/{id}           leader to member; raft message in a header: 202 in progress, 204 done, 503 postponed
//	GET  /peer/v1/snapshot/{group}/{id}?from=N    member to leader: a piece; 204 at the end, 410 if the view is closed
//	POST /peer/v1/snapshot/{group}/copies         member with a damaged replica to leader: the ID of a new view
//
// A transfer has no time limit. It continues at the same byte after a broken connection, and starts again if either process ended. A
// file holds pieces of one view only. A transfer without progress for 5 minutes is abandoned, after 30 s if the disk is nearly full.
// A node receives four snapshots at a time, and the metadata group's besides. Another one waits for 10 s, then raft asks again.
// It refuses a snapshot unless the file, the tables made from it and their field indexes all fit above the disk's reserve (space.go).
package transfer

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/jobs"
)

const (
	basePath      = "/peer/v1/snapshot/"
	messageHeader = "Ringkv-Raft-Message"
	clusterHeader = "Ringkv-Cluster"

	// maxStalls is for how many StallTimeouts a transfer may make no progress before either end abandons it: 5 minutes.
	maxStalls = 10
	// retryPause is the time before a node that could not be reached is asked again.
	retryPause = 500 * time.Millisecond
	// viewTimeout bounds the confirmation of the leadership before a view is opened.
	viewTimeout = 5 * time.Second
)

// Config is what a Service needs of its node. All fields but Disk, Stored, Entries and Jobs are required.
type Config struct {
	Context context.Context // ends when the node stops
	Go      func(func())    // starts a goroutine that the node waits for before it closes its storage
	Files   *Dir            // received snapshots
	Memory  *budget.Pool    // for the pieces that this node sends; nil: no limit

	// Disk measures the disk of Files. Without it snapshots of any size are received.
	Disk *diskspace.Monitor
	// Stored returns the bytes of the keys and values that this node has of a partition. A snapshot needs no new space for those.
	Stored func(p ring.PartitionID) int64
	// Entries returns the size of this node's entries of field indexes in a partition. complete is false while it has to build more.
	Entries func(p ring.PartitionID) (bytes int64, complete bool)

	// StallTimeout is for how long a request may make no progress.
	StallTimeout time.Duration
	// BytesPerSecond is how fast this node receives snapshots, all together. 0: no limit.
	BytesPerSecond int64
	Client         *http.Client // for the peer ports of other nodes; it gives up after a StallTimeout without progress
	// Addr returns the address of another node's peer port.
	Addr func(id ring.NodeID) (string, error)

	Member    func() bool // whether this node takes requests of its cluster
	ClusterID func() string

	// LedElsewhere returns the other node that leads a group now, 0 if none is known.
	LedElsewhere func(p ring.PartitionID) ring.NodeID
	// LeaderView returns a view of a group that this node leads, with everything acknowledged before the call. If the group has no
	// leader, it may return what this node has applied.
	LeaderView func(ctx context.Context, p ring.PartitionID) (engine.View, error)
	// Install hands a received snapshot and its raft message to the worker. On an error the file was not taken.
	Install func(p ring.PartitionID, m *raftpb.Message, f File) error
	// ReportCorrupt is called with every error of reading a partition.
	ReportCorrupt func(p ring.PartitionID, err error)

	Logger *slog.Logger
	Jobs   *jobs.Board // gets the outcomes of the snapshots that this node sends
}

// Service sends and receives the snapshots of one node.
type Service struct {
	cfg      Config
	outgoing sync.Map // ID to *outgoingSnapshot: the views that other nodes may fetch from this one
	incoming *incomingSnapshots
	sendJob  sendJob
}

// New returns a Service. Handle must register its requests.
func New(cfg Config) *Service {
	if d := cfg.Files; d != nil {
		d.progress.rate, d.background, d.stored = cfg.BytesPerSecond, cfg.Go, cfg.Stored
	}
	if cfg.Disk != nil {
		cfg.Files.space = newSpace(cfg.Disk, cfg.Entries)
	}
	return &Service{cfg: cfg, incoming: newIncomingSnapshots(), sendJob: sendJob{board: cfg.Jobs}}
}

// Handle registers the requests of other nodes.
func (t *Service) Handle(register func(pattern string, h http.Handler)) {
	for pattern, h := range map[string]http.HandlerFunc{
		"PUT " + basePath + "{group}/{id}":    t.handleOffer,
		"GET " + basePath + "{group}/{id}":    t.handlePiece,
		"POST " + basePath + "{group}/copies": t.handleOpen,
	} {
		register(pattern, t.checkCluster(h))
	}
}

// checkCluster refuses requests of nodes of other clusters, and all while this node is no member.
func (t *Service) checkCluster(h http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !t.cfg.Member() || r.Header.Get(clusterHeader) != t.cfg.ClusterID() {
			http.Error(w, "not a member of this cluster", http.StatusConflict)
			return
		}
		h(w, r)
	})
}

func groupOf(r *http.Request) (ring.PartitionID, error) {
	group, err := strconv.ParseUint(r.PathValue("group"), 10, 16)
	return ring.PartitionID(group), err
}

// request is a request to another node about snapshots of p. path follows the partition's number.
func (t *Service) request(ctx context.Context, method string, to ring.NodeID, p ring.PartitionID, path string) (*http.Request, error) {
	addr, err := t.cfg.Addr(to)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+basePath+strconv.Itoa(int(p))+path, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set(clusterHeader, t.cfg.ClusterID())
	return req, nil
}

// ask sends a request without a body or a raft message.
func (t *Service) ask(ctx context.Context, method string, to ring.NodeID, p ring.PartitionID, path string) (*http.Response, error) {
	req, err := t.request(ctx, method, to, p, path)
	if err != nil {
		return nil, err
	}
	return t.cfg.Client.Do(req)
}

// refusedError is an answer that does not change if the request is repeated.
type refusedError struct {
	status int
	reason string
}

func (e *refusedError) Error() string {
	return fmt.Sprintf("%d %s: %s", e.status, http.StatusText(e.status), e.reason)
}

func refused(resp *http.Response) error {
	reason, _ := io.ReadAll(io.LimitReader(resp.Body, 1024))
	return &refusedError{resp.StatusCode, strings.TrimSpace(string(reason))}
}

// stalled reports whether a transfer without progress for so long is to be abandoned. Its view prevents the engine from reclaiming
// overwritten data, so the limit is shorter while the disk is short of space.
func (t *Service) stalled(idle time.Duration) bool {
	limit := maxStalls * t.cfg.StallTimeout
	if t.cfg.Files.usage() > worker.Normal {
		limit = t.cfg.StallTimeout
	}
	return idle > limit
}
