package monitor

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/load/hotkeys"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/ring"
)

// measureLoad compares the requests of each partition with those at the end of the step before.
func (m *Monitor) measureLoad() {
	s := m.cfg.Router.State()
	if s == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	load, counted := make([]float64, s.Partitions), make([]uint32, s.Partitions)
	for p := range counted {
		counted[p] = m.cfg.Executor.Requests(ring.PartitionID(p))
		if m.counted != nil {
			load[p] = float64(counted[p]-m.counted[p]) / HistoryStep.Seconds()
		}
	}
	for len(load) > 0 && load[len(load)-1] == 0 { // an idle node reports nothing
		load = load[:len(load)-1]
	}
	m.load, m.counted = load, counted
}

const (
	maxKeys  = 20 // that a node names, of each kind
	maxLocks = 20 // without waiting clients, that a node names

	maxClients = 20 // that Hot names
	// reportedClients is how many a node names. A client that uses all nodes may be among the first in sum, but at none of them.
	reportedClients = 100
)

// Hot is what is busy, large or stuck.
type Hot struct {
	Partitions   []PartitionLoad // in order
	Keys         []KeyLoad       // the most contended first, then the most requested
	Locks        []HeldLock      // client locks with a holder, the longest queue first
	Transactions []OpenTxn       // the oldest first
	Clients      []ClientLoad    // the most work first
	Silent       []string        // members that did not answer, so their figures are missing
}

// ClientLoad is what a client has asked of all nodes in the last 10 s.
type ClientLoad struct {
	Name                                             string
	Share                                            float64 // of the estimated work of all clients, 0 to 1
	RequestsPerSecond, KeysPerSecond, BytesPerSecond float64
	WorkPerSecond                                    float64 // at the node where it has the most
	MaxWork                                          int64   // the limit of its token
	WaitMs                                           float64 // the mean wait of its requests for admission
}

type (
	// HeldLock is a client lock, and how many clients wait for it.
	HeldLock = worker.WaitingLock
	// OpenTxn is a transaction that is not decided, or waits for a lock.
	OpenTxn = worker.OpenTxn
)

// PartitionLoad is the load of a partition.
type PartitionLoad struct {
	Partition         ring.PartitionID
	RequestsPerSecond float64 // in the last step
	Keys, Bytes       uint64
	IndexBytes        int64 // of its entries in all field indexes; only Sizes sets it
}

// KeyLoad is the load of a key.
type KeyLoad struct {
	Key                []byte
	RequestsPerSecond  float64       // in the last 10 s, estimated from samples; 0 if there were few
	ConflictsPerMinute float64       // writes and transactions that had to wait for the key, or were refused because of it
	WaitP99            time.Duration // of these
}

// hotSpots is what a node adds to its report for Hot.
type hotSpots struct {
	Requested []hotkeys.Key `json:"requested,omitempty"`
	Contended []hotkeys.Key `json:"contended,omitempty"`
	Clients   traffic.Tally `json:"clients,omitempty"`
}

// addHotSpots completes a report with the groups of this node.
func (m *Monitor) addHotSpots(ctx context.Context, r *report) error {
	contended, err := executor.Ask(ctx, m.cfg.Executor, func(w *worker.Worker) []hotkeys.Key {
		w.AddContention(r.Groups)
		return w.ContendedKeys(maxKeys)
	})
	if err != nil {
		return err
	}
	r.Hot = &hotSpots{Requested: m.cfg.Executor.HotKeys(maxKeys), Contended: contended}
	if m.cfg.Traffic != nil {
		r.Hot.Clients = m.cfg.Traffic.Clients(reportedClients)
		r.Hot.Contended = append(r.Hot.Contended, m.cfg.Traffic.QueuedKeys(maxKeys)...)
	}
	return m.addHeldLocks(r.Groups)
}

// addHeldLocks adds client locks for which nobody waits.
func (m *Monitor) addHeldLocks(groups []worker.GroupMembers) error {
	left := maxLocks
	for i := range groups {
		g := &groups[i]
		if left <= 0 || g.HeldLocks <= len(g.Locks) {
			continue
		}
		names, err := m.cfg.Executor.HeldLocks(g.Partition, len(g.Locks)+left)
		if err != nil {
			return err
		}
		for _, name := range names {
			if !slices.ContainsFunc(g.Locks, func(l worker.WaitingLock) bool { return bytes.Equal(l.Name, name) }) {
				g.Locks, left = append(g.Locks, worker.WaitingLock{Name: name}), left-1
			}
		}
	}
	return nil
}

// Hot asks all members. Error: router.ErrNotMember.
func (m *Monitor) Hot(ctx context.Context) (Hot, error) {
	s := m.cfg.Router.State()
	if !m.cfg.Member() || s == nil {
		return Hot{}, router.ErrNotMember
	}
	h := Hot{Partitions: make([]PartitionLoad, s.Partitions)}
	answers := m.ask(ctx, s, query{Health: true, Load: true})
	for p, load := range sumLoad(s, answers) {
		h.Partitions[p] = PartitionLoad{Partition: ring.PartitionID(p), RequestsPerSecond: load}
	}
	keys, clients := make(map[string]KeyLoad), make(traffic.Tally)
	mostWork := make(map[string]float64)
	for _, a := range answers {
		if a.report == nil {
			h.Silent = append(h.Silent, a.node.Name)
			continue
		}
		for i := range a.report.Groups {
			h.add(&a.report.Groups[i])
		}
		if a.report.Hot != nil {
			a.report.Hot.addTo(keys)
			clients.Add(a.report.Hot.Clients, 1)
			for name, u := range a.report.Hot.Clients {
				mostWork[name] = max(mostWork[name], u.Work)
			}
		}
	}
	if m.cfg.Traffic != nil {
		h.Clients = busiestClients(clients, mostWork)
	}
	h.Keys = slices.AppendSeq([]KeyLoad{}, maps.Values(keys))
	slices.SortFunc(h.Keys, func(a, b KeyLoad) int {
		return cmp.Or(cmp.Compare(b.ConflictsPerMinute, a.ConflictsPerMinute), cmp.Compare(b.RequestsPerSecond, a.RequestsPerSecond),
			bytes.Compare(a.Key, b.Key))
	})
	slices.SortStableFunc(h.Locks, func(a, b worker.WaitingLock) int { return cmp.Compare(b.Waiters, a.Waiters) })
	h.Transactions = mergeTxns(h.Transactions)
	return h, nil
}

// busiestClients returns the first clients of t. mostWork has the work of each at its busiest node. The result is never nil.
func busiestClients(t traffic.Tally, mostWork map[string]float64) []ClientLoad {
	total := 0.0
	for _, u := range t {
		total += u.Work
	}
	t.Keep(maxClients)
	out := []ClientLoad{}
	for _, name := range t.Busiest() {
		u := t[name]
		load := ClientLoad{
			Name: name, RequestsPerSecond: u.Requests, KeysPerSecond: u.Keys, BytesPerSecond: u.Bytes,
			WorkPerSecond: mostWork[name], MaxWork: u.Limit,
		}
		if total > 0 { // a client that only waits has no work
			load.Share = u.Work / total
		}
		if u.Requests > 0 {
			load.WaitMs = 1000 * u.Waited / u.Requests
		}
		out = append(out, load)
	}
	return out
}

// add adds a group that its leader has described.
func (h *Hot) add(g *worker.GroupMembers) {
	if !g.Leads || int(g.Partition) >= len(h.Partitions) {
		return
	}
	p := &h.Partitions[g.Partition]
	p.Keys, p.Bytes = g.Keys, g.Bytes
	h.Locks = append(h.Locks, g.Locks...)
	h.Transactions = append(h.Transactions, g.Txns...)
}

// addTo adds the keys of a node. Followers answer reads too, so several nodes may name a key.
func (h *hotSpots) addTo(keys map[string]KeyLoad) {
	for _, r := range h.Requested {
		k := keys[string(r.Key)]
		k.Key, k.RequestsPerSecond = r.Key, k.RequestsPerSecond+r.PerSecond
		keys[string(r.Key)] = k
	}
	for _, c := range h.Contended {
		k := keys[string(c.Key)]
		k.Key, k.ConflictsPerMinute, k.WaitP99 = c.Key, k.ConflictsPerMinute+60*c.PerSecond, max(k.WaitP99, c.WaitP99)
		keys[string(c.Key)] = k
	}
}

// mergeTxns makes one of the reports about a transaction. It may be in doubt in one partition, and wait for a lock in another one.
func mergeTxns(open []worker.OpenTxn) []worker.OpenTxn {
	slices.SortStableFunc(open, func(a, b worker.OpenTxn) int { return a.ID.Compare(b.ID) })
	var out []worker.OpenTxn
	for _, t := range open {
		if n := len(out); n == 0 || out[n-1].ID != t.ID {
			out = append(out, t)
			continue
		}
		first := &out[len(out)-1]
		if first.WaitsFor == nil {
			first.WaitsFor, first.Holder, first.HolderPrimary = t.WaitsFor, t.Holder, t.HolderPrimary
		}
		first.Millis = max(first.Millis, t.Millis)
	}
	slices.SortStableFunc(out, func(a, b worker.OpenTxn) int { return cmp.Compare(b.Millis, a.Millis) })
	return out
}
