//go:build unix

package redis_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// slowScene is a cluster whose servers share a log. All keys and values have the word "private".
type slowScene struct {
	*testCluster
	log  *testlog.Log
	app  *program
	txns uint64
}

const slowKey = "private-key"

func inSlowScene(t *testing.T, test func(s *slowScene)) {
	log, s := new(testlog.Log), withTokens()
	s.cfg.Logger = slog.New(slog.NewTextHandler(log, nil))
	inCluster(t, s, func(c *testCluster) { test(&slowScene{testCluster: c, log: log, app: c.newProgram("app")}) })
}

// slowRequest is one kind of request, and its name in the log.
type slowRequest struct {
	name string
	send func(node int)
}

func (s *slowScene) requests(value string) []slowRequest {
	http := func(method, path, body string, header ...string) func(int) {
		return func(node int) { s.send(node, s.app.token, method, path, body, header...) }
	}
	redis := func(command string) func(int) { return func(node int) { s.app.conns[node].do(command) } }
	put := fmt.Sprintf(`[{"op":"put","key":%q,"value":%q}]`, slowKey, value)
	return []slowRequest{
		{"PUT /v1/kv/{key}", http("PUT", "/v1/kv/"+slowKey, value)},
		{"PUT /v1/kv/{key}", func(node int) {
			http("PUT", "/v1/kv/"+slowKey, value, api.HeaderIdempotencyKey, fmt.Sprint(time.Now().UnixNano()))(node)
		}},
		{"GET /v1/kv/{key}", http("GET", "/v1/kv/"+slowKey, "")},
		{"GET /v1/kv", http("GET", "/v1/kv?prefix=private", "")},
		{"POST /v1/txn", http("POST", api.PathTxn, `{"then":`+put+`}`)},
		{"POST /v1/batch", http("POST", api.PathBatch, `{"ops":`+put+`}`)},
		{"REDIS SET", redis("SET " + slowKey + " " + value)},
		{"REDIS GET", redis("GET " + slowKey)},
	}
}

// wantLine checks that the log has exactly one new line, and lets its period end.
func (s *slowScene) wantLine(name, waits string) {
	s.t.Helper()
	got := s.log.Take()
	line := regexp.MustCompile(`^time=\S+ level=WARN msg="slow request" request="` + regexp.QuoteMeta(name) +
		`" client=app addr=[\d.]+ took=[\d.]+m?s waited_for=` + waits + ` status=\d+( txn=\S+)?\n$`)
	if !line.MatchString(got) || strings.Contains(got, "private") {
		s.t.Errorf("%s has waited for %s, and the log has %q", name, waits, got)
	}
	time.Sleep(2 * time.Second)
}

// lock prepares a transaction without a coordinator, and aborts it after a second unless a recovery has done that.
func (s *slowScene) lock() {
	n := s.nodes[s.leader()]
	p := n.Ring().Partition([]byte(slowKey))
	s.txns++
	abort := command.Txn{ID: command.TxnID{Node: n.ID(), Incarnation: 1 << 20, Seq: s.txns}, Attempt: 1, Primary: p}
	prepare := abort
	prepare.Prepare = &command.Prepare{
		Protocol: command.Auto, Participants: []ring.PartitionID{p}, Partitions: 4, Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte(slowKey)}},
	}
	res, err := n.Node.Node.Txns().Transact(s.t.Context(), p, command.TxnCommand(command.KindPrepare, &prepare))
	if err != nil || res.Txn == nil || res.Txn.Kind != command.ReplyYes {
		s.t.Fatalf("prepare: %+v, %v", res.Txn, err)
	}
	time.AfterFunc(time.Second, func() {
		_, _ = n.Node.Node.Txns().Transact(s.t.Context(), p, command.TxnCommand(command.KindAbort, &abort))
	})
}

// leader returns the index of the node that leads slowKey.
func (s *slowScene) leader() int {
	var place struct{ Leader string }
	s.must(json.Unmarshal(s.http("GET", api.PathRingLocate+"?key="+slowKey, "").Body.Bytes(), &place))
	return slices.IndexFunc(s.nodes, func(n *testNode) bool { return n.ip.String() == place.Leader })
}

// The node of the client learns of the wait also if another one leads the key.
func TestSlowLineNamesALock(t *testing.T) {
	tier.Long(t)
	inSlowScene(t, func(s *slowScene) {
		s.delay(100 * time.Millisecond)
		for _, r := range s.requests("private-value") {
			for _, away := range []int{0, 1} {
				node := (s.leader() + away) % len(s.nodes)
				s.lock()
				r.send(node)
				s.wantLine(r.name, "lock")
			}
		}
	})
}

func TestSlowLineNamesMemory(t *testing.T) {
	inSlowScene(t, func(s *slowScene) {
		pool := s.nodes[0].Memory().Clients
		for _, r := range s.requests(strings.Repeat("private", 10_000)) {
			pool.Add(pool.Size())
			time.AfterFunc(700*time.Millisecond, func() { pool.Add(-pool.Size()) })
			r.send(0)
			s.wantLine(r.name, "memory")
		}
	})
}

func TestSlowLineNamesALeader(t *testing.T) {
	tier.Long(t)
	inSlowScene(t, func(s *slowScene) {
		for _, r := range s.requests("private-value") {
			gone := s.nodes[s.leader()]
			asked := (s.leader() + 1) % len(s.nodes)
			for _, n := range s.nodes {
				s.net.SetLink(gone.ip, n.ip, memnet.Link{Cut: n != gone})
				s.net.SetLink(n.ip, gone.ip, memnet.Link{Cut: n != gone})
			}
			r.send(asked)
			s.wantLine(r.name, "leader")
			s.delay(0)
			time.Sleep(10 * time.Second)
		}
	})
}

func TestSlowLinesAreBounded(t *testing.T) {
	inSlowScene(t, func(s *slowScene) {
		pool, large := s.nodes[0].Memory().Clients, strings.Repeat("private", 10_000)
		for range 2 { // the second period has its own lines
			pool.Add(pool.Size())
			time.AfterFunc(700*time.Millisecond, func() { pool.Add(-pool.Size()) })
			var all sync.WaitGroup
			for i := range 10 {
				conn := s.dial(0)
				conn.run("AUTH " + s.app.token + " → +OK")
				all.Go(func() { conn.do(fmt.Sprint("SET private", i, " ", large)) })
				all.Go(func() { s.send(0, s.app.token, "PUT", fmt.Sprint("/v1/kv/private", i), large) })
			}
			all.Wait()
			time.Sleep(11 * time.Second)
			got := s.log.Take()
			if strings.Count(got, `msg="slow request"`) != 5 || strings.Count(got, "\n") != 6 || !strings.Contains(got, " left_out=15 longest=") {
				t.Errorf("after 20 slow requests the log has:\n%s", got)
			}
		}
	})
}

// stalledWriter is a client that takes seconds to read.
type stalledWriter struct{ *httptest.ResponseRecorder }

func (w stalledWriter) Write(b []byte) (int, error) {
	time.Sleep(2 * time.Second)
	return w.ResponseRecorder.Write(b)
}

func TestWaitsByDesignAreNotSlow(t *testing.T) {
	inSlowScene(t, func(s *slowScene) {
		s.http("POST", "/v1/locks/private", `{"owner":"a","ttl":"3s"}`)
		began := time.Now()
		if s.http("POST", "/v1/locks/private", `{"owner":"b","wait":"10s"}`); time.Since(began) < 2*time.Second {
			t.Error("the second owner did not wait")
		}
		stalled := func(method, path, accept string) {
			r, w := httptest.NewRequest(method, path, nil), stalledWriter{httptest.NewRecorder()}
			r.Header.Set("Authorization", "Bearer "+operator)
			r.Header.Set("Accept", accept)
			if s.nodes[0].server.ServeHTTP(w, r); w.Code != 200 {
				t.Errorf("%s %s: %d %s", method, path, w.Code, w.Body)
			}
		}
		stalled("GET", api.PathKV, "application/x-ndjson")
		stalled("POST", api.PathBackup, "*/*")
		if got := s.log.Take(); strings.Contains(got, "slow") {
			t.Errorf("the log has %s", got)
		}
		stalled("GET", api.PathKV, "*/*")
		if got := s.log.Take(); !strings.Contains(got, `request="GET /v1/kv" client=operator@192.0.2.1 addr=192.0.2.1 took=2`) ||
			!strings.Contains(got, "waited_for=none") {
			t.Errorf("after a page for a slow reader the log has %q", got)
		}
	})
}
