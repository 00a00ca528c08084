//go:build unix

package wholetest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/check/querycheck"
	"github.com/ringkv/ringkv/internal/test/serial"
	"github.com/ringkv/ringkv/internal/test/workload"
	"github.com/ringkv/ringkv/ring"
)

// indexScene is a cluster for the scripted tests of indexes. Its history judges the pages of walk at the end.
type indexScene struct {
	*world
	history *querycheck.History
	plain   []*plainClient // for each node that the cluster may get
	lastID  atomic.Int64   // of a value
}

func newIndexScene(w *world) *indexScene {
	scene := &indexScene{world: w, history: querycheck.New(w.now, time.Second)}
	for i := range w.maxNodes() {
		scene.plain = append(scene.plain, w.newPlainClient(1, &node{ip: nodeIP(i + 1)}))
	}
	return scene
}

// playIndexes plays on a whole cluster. In the end that must be whole again, with the right entries on all nodes.
func playIndexes(t *testing.T, s shape, play func(*indexScene)) {
	s.indexes = true
	playScript(t, s, func(w *world) {
		scene := newIndexScene(w)
		play(scene)
		if _, err := scene.history.Check(); err != nil {
			w.fail("%v", err)
		}
		if !w.failed() && w.makeWhole() {
			w.verifyEntries()
		}
	})
}

func indexShape(nodes, replicas, partitions int) shape {
	return quick(shape{seed: 1, nodes: nodes, replicas: replicas, partitions: partitions})
}

// byRank is an index by the number /rank.
func byRank(prefix string) api.Index {
	return api.Index{Name: "by-rank", Prefix: prefix, Fields: []api.IndexField{{Field: "/rank", Type: "number"}}}
}

func (s *indexScene) create(x api.Index) {
	acknowledged := s.history.Create(x)
	s.createIndex(x)
	acknowledged()
}

// call sends one request to a node. Unlike the SDK it retries nothing, so the caller sees each refusal.
func (s *indexScene) call(ctx context.Context, at *node, method, path string, body, answer any) error {
	text, err := json.Marshal(body)
	s.must(err)
	resp, err := s.plain[at.ip.As4()[3]-1].send(ctx, method, path, text)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode < http.StatusMultipleChoices {
		return json.NewDecoder(resp.Body).Decode(answer)
	}
	problem := new(api.Problem)
	if err := json.NewDecoder(resp.Body).Decode(problem); err != nil {
		return err
	}
	return problem
}

// beginCreate returns once the create of an index is acknowledged. It does not wait for the build.
func (s *indexScene) beginCreate(at *node, x api.Index) error {
	s.history.Create(x)
	return s.call(s.within(bound), at, http.MethodPut, api.PathIndexes+"/"+x.Name, x, new(api.Index))
}

// page asks a node for one page.
func (s *indexScene) page(ctx context.Context, at *node, index string, q api.IndexQuery) (items []querycheck.Item, cursor string, _ error) {
	var page api.QueryPage
	err := s.call(ctx, at, http.MethodPost, api.PathIndexes+"/"+index+"/"+api.IndexQueryPath, q, &page)
	for _, it := range page.Items {
		items = append(items, workload.RecordOf(string(it.Key), it.Value))
	}
	return items, page.NextCursor, err
}

// walk reads all pages of a query for the history. It asks the nodes in turn.
func (s *indexScene) walk(ctx context.Context, index string, q api.IndexQuery, at ...*node) (all []querycheck.Item, _ error) {
	walk := s.history.Walk(index, q)
	for i := 0; i == 0 || q.Cursor != ""; i++ {
		end := walk.Page()
		items, cursor, err := s.page(ctx, at[i%len(at)], index, q)
		if err != nil {
			return all, err
		}
		if q.Limit > 0 && len(items) > q.Limit {
			s.fail("a page has %d items, with a limit of %d", len(items), q.Limit)
		}
		end(querycheck.Answer{Items: items, Last: cursor == ""})
		all, q.Cursor = append(all, items...), cursor
	}
	return all, nil
}

// ranked returns a change that gives a record a rank, and a value that none has had.
func (s *indexScene) ranked(key string, rank int) querycheck.Change {
	return querycheck.Change{Key: key, Value: fmt.Sprintf(`{"id":%d,"rank":%d}`, s.lastID.Add(1), rank)}
}

// record calls send, which makes some changes. An error fails the test, unless ctx has ended.
func (s *indexScene) record(ctx context.Context, send func() error, changes ...querycheck.Change) {
	end := s.history.Write(changes...)
	if err := send(); err == nil {
		end(serial.Committed)
	} else if ctx.Err() != context.Canceled {
		s.fail("write %s: %v", changes[0].Key, err)
	}
}

// commit makes some changes in one transaction, by two-phase commit.
func (s *indexScene) commit(ctx context.Context, at *node, changes ...querycheck.Change) {
	txn := client.NewTxn(client.Protocol(api.Protocol2PC))
	for _, c := range changes {
		switch {
		case c.Value == "":
			txn.Delete(c.Key)
		case c.TTL > 0:
			txn.Put(c.Key, []byte(c.Value), client.TTL(c.TTL))
		default:
			txn.Put(c.Key, []byte(c.Value))
		}
	}
	s.record(ctx, func() error { return errorOf(at.admin.Transact(ctx, txn)) }, changes...)
}

// fill writes records below a prefix. Three in a row have the same rank.
func (s *indexScene) fill(prefix string, records int) {
	var changes []querycheck.Change
	for i := range records {
		changes = append(changes, s.ranked(fmt.Sprintf("%s%03d", prefix, i), i/3))
	}
	s.commit(s.within(patience), s.filter((*node).running)[0], changes...)
}

// prefixLedBy returns a prefix with a complete tag whose partition n leads.
func (s *indexScene) prefixLedBy(n *node) string {
	return "{" + s.keyWhere(func(leader string, _ []string) bool { return leader == n.name }) + "}/"
}

// holdBuilds keeps a node from indexing any partition until release is called.
func (w *world) holdBuilds(n *node) (release func()) {
	for n.process.node.Load() == nil {
		time.Sleep(10 * time.Microsecond) // on synctest's clock
	}
	postpone := func(d time.Duration) {
		w.onWorker(n, func(wk *worker.Worker) { postponeBuilds(wk, w.shape.partitions, d) })
	}
	postpone(time.Hour)
	return func() { postpone(0) }
}

func (w *world) onWorker(n *node, do func(*worker.Worker)) {
	w.must(errorOf(executor.Ask(w.within(patience), partOf[executor.Executor](n.process, "executor"), func(wk *worker.Worker) bool {
		do(wk)
		return true
	})))
}

// ledBy returns how many partitions a node leads.
func (s *indexScene) ledBy(n *node) int {
	return len(slices.DeleteFunc(n.process.led(s.within(patience)).members, func(g worker.GroupMembers) bool {
		return g.Partition == ring.MetaPartition
	}))
}
