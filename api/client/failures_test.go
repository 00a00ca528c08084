package client_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/internal/batchwire"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// failureCase is a row of testdata/failures.json, which explains the fields.
type failureCase struct {
	Name, Call, Want, Says string
	Timeout, Requests      int
	Answers                []scriptedAnswer
}

type scriptedAnswer struct {
	Does, Text, Key, Code, Outcome string
	Status                         int
	Retryable, Heartbeats          bool
	RetryAfter                     int `json:"retry_after"`
}

// TestFailureTable runs the table that the Python client runs too.
func TestFailureTable(t *testing.T) {
	var table struct{ Cases []failureCase }
	text, err := os.ReadFile("testdata/failures.json")
	if err := cmp.Or(err, json.Unmarshal(text, &table)); err != nil || len(table.Cases) == 0 {
		t.Fatalf("%d cases, %v", len(table.Cases), err)
	}
	for _, row := range table.Cases {
		testnet.Run(t, row.Name, func(t *testing.T) {
			s := &scriptedNodes{answers: row.Answers}
			c := s.start(t)
			limit := 9 * time.Second // less than the longest retry_after
			if row.Call == "lock" {
				limit = time.Minute
			}
			ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(time.Duration(row.Timeout)*time.Second, limit))
			defer cancel()
			err := callOfTable(ctx, t, c, row.Call)
			s.mu.Lock()
			defer s.mu.Unlock()
			if got := kindOf(err); got != row.Want || s.requests != row.Requests || err != nil && !strings.Contains(err.Error(), row.Says) {
				t.Errorf("%s after %d requests, want %s after %d: %v", got, s.requests, row.Want, row.Requests, err)
			}
		})
	}
}

func callOfTable(ctx context.Context, t *testing.T, c *client.Client, name string) (err error) {
	switch name {
	case "get":
		_, err = c.Get(ctx, "a")
	case "txn":
		_, err = c.Transact(ctx, client.NewTxn().Put("a", nil))
	case "txn_once":
		_, err = c.Transact(ctx, client.NewTxn(client.ExactlyOnce()).Put("a", nil))
	case "get_many":
		_, err = c.GetMany(ctx, []string{"a", "b"})
	case "put_many":
		_, err = c.PutMany(ctx, []client.KeyValue{{Key: "a"}, {Key: "b"}})
	case "try_lock":
		_, err = c.TryLock(ctx, "a")
	case "lock":
		_, err = c.Lock(ctx, "a")
	default:
		t.Fatalf("unknown call %q", name)
	}
	return err
}

func kindOf(err error) string {
	switch {
	case err == nil:
		return "success"
	case errors.Is(err, client.ErrUnknownOutcome):
		return "unknown"
	case errors.Is(err, client.ErrUnavailable), errors.Is(err, client.ErrNotReady), errors.Is(err, client.ErrTooManyRequests):
		return "unavailable"
	case errors.Is(err, client.ErrForbidden), errors.Is(err, client.ErrUnauthorized):
		return "denied"
	case errors.Is(err, client.ErrInvalid):
		return "invalid"
	case errors.Is(err, client.ErrConditionFailed):
		return "condition_failed"
	case errors.Is(err, client.ErrLockHeld):
		return "lock_held"
	}
	return "another error"
}

// scriptedNodes are the two nodes of a failureCase.
type scriptedNodes struct {
	answers []scriptedAnswer

	mu       sync.Mutex // guards what follows
	requests int
	frozen   string // address
}

func (s *scriptedNodes) start(t *testing.T) *client.Client {
	addrs := []string{testnet.Serve(t, s).URL, testnet.Serve(t, s).URL}
	return newClient(t, client.Config{Nodes: addrs, Direct: true})
}

// next returns the answer to r. Health checks and renewals take none of the script.
func (s *scriptedNodes) next(r *http.Request) scriptedAnswer {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case r.Host == s.frozen:
		return scriptedAnswer{Does: "freeze"}
	case r.URL.Path == api.PathHealth, r.URL.Path == api.PathCluster, r.URL.Query().Has(api.QueryToken):
		return scriptedAnswer{Does: "succeed"}
	}
	a := s.answers[min(s.requests, len(s.answers)-1)]
	if s.requests++; a.Does == "freeze" {
		s.frozen = r.Host
	}
	return a
}

func (s *scriptedNodes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	a, status := s.next(r), w.WriteHeader
	if a.Text == "" { // a text comes from a proxy
		w.Header().Set(api.HeaderCluster, "c0ffee")
	}
	if a.Heartbeats {
		if r.Header.Get(api.HeaderHeartbeat) != "true" {
			http.Error(w, "no heartbeats were asked for", http.StatusBadRequest)
			return
		}
		w.WriteHeader(http.StatusAccepted)
		_, _ = io.WriteString(w, "\n\n")
		_ = http.NewResponseController(w).Flush()
		status = func(int) {}
	}
	problem, _ := json.Marshal(map[string]any{
		"type":   problemTypeBase + a.Code,
		"status": a.Status, "code": a.Code, "outcome": a.Outcome, "retryable": a.Retryable, "holder": api.LockHolder{Owner: "other"},
	})
	switch {
	case a.Does == "freeze":
		<-r.Context().Done()
		panic(http.ErrAbortHandler)
	case a.Does == "close" && a.Heartbeats: // as through a proxy that ends the body with the connection
	case a.Does == "close":
		panic(http.ErrAbortHandler)
	case a.Does == "cut":
		w.Header().Set("Content-Type", cmp.Or(r.Header.Get("Accept"), api.TypeJSON))
		w.Header().Set("Content-Length", "1000")
		_, _ = io.WriteString(w, "{")
	case a.Does == "" && a.Key == "":
		w.Header().Set(api.HeaderRetryAfter, strconv.Itoa(a.RetryAfter))
		status(a.Status)
		_, _ = io.WriteString(w, cmp.Or(a.Text, string(problem)))
	case r.URL.Path == api.PathBatch:
		batch, _, _ := batchwire.Decode(body, 1<<20)
		for i, op := range batch.Ops {
			if string(op.Key) == a.Key {
				stream(w, batchwire.Result{Index: i, Status: a.Status, Body: problem})
			} else {
				stream(w, done(i))
			}
		}
	default: // one document for all calls
		w.Header().Set(api.HeaderETag, `"1"`)
		w.Header().Set(api.HeaderPartition, "0")
		_, _ = io.WriteString(w, `{"committed":true,"branch":"then","results":[{"key":"a","version":1}],"name":"a","token":1,"ttl_ms":30000}`)
	}
}

func TestSalvageIsAdvisedOnlyForNodesThatHaveAnswered(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := &scriptedNodes{answers: []scriptedAnswer{{Does: "succeed"}}}
		const addr = "127.0.0.1:80"
		c := newClient(t, client.Config{Nodes: []string{addr}})
		advice := func(want string) {
			t.Helper()
			if _, err := c.Get(t.Context(), "a"); !errors.Is(err, client.ErrNoNode) || !strings.HasSuffix(err.Error(), want) {
				t.Errorf("%v, want at its end: %s", err, want)
			}
		}
		advice("No node responds at " + addr + ". Check the address, and that the node runs")

		l := testnet.ListenAt(t, addr)
		server := &http.Server{Handler: s}
		server.SetKeepAlivesEnabled(false)
		go func() { _ = server.Serve(l) }()
		if _, err := c.Get(t.Context(), "a"); err != nil {
			t.Error(err)
		}
		_ = server.Close()
		advice(`"ringkv salvage" saves what is on its disk`)
	})
}

func TestHTTPSWithoutTLSNamesTheRemedies(t *testing.T) {
	_, err := client.New(client.Config{Nodes: []string{"https://n1:8080"}})
	for _, want := range []string{"Config.TLS", "RINGKV_CA", "--ca"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want a word of %s", err, want)
		}
	}
}
