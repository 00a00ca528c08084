package client_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func ephemeral(t *testing.T, c *client.Client, ttl time.Duration) *client.Ephemeral {
	t.Helper()
	e, err := c.PutEphemeral(t.Context(), "svc", []byte("here"), ttl)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestEphemeralKeyEndsWithItsClient(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, other := bank(t, 1)
		for _, whole := range []bool{false, true} {
			c := newClient(t, client.Config{Nodes: cluster.Addrs()})
			e := ephemeral(t, c, time.Hour)
			if item, err := other.Get(t.Context(), "svc"); err != nil || string(item.Value) != "here" || item.TTL != time.Hour || e.Err() != nil {
				t.Fatalf("%+v, %v, %v", item, err, e.Err())
			}
			if _, err := other.PutEphemeral(t.Context(), "svc", []byte("here"), time.Hour); !errors.Is(err, client.ErrConditionFailed) {
				t.Errorf("a second holder: %v", err)
			}
			if whole {
				_ = c.Close()
			}
			err := e.Close(t.Context())
			if exists, _ := other.Exists(t.Context(), "svc"); err != nil || exists || !isClosed(e.Done()) || !errors.Is(e.Err(), client.ErrClosed) {
				t.Errorf("client closed %v: %v, exists %v, %v", whole, err, exists, e.Err())
			}
		}
		if _, err := other.PutEphemeral(t.Context(), "svc", nil, 0); !errors.Is(err, client.ErrInvalid) {
			t.Errorf("no TTL: %v", err)
		}
	})
}

// This test shows that the holder learns of others' changes long before its next renewal.
func TestEphemeralKeyIsTakenAway(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		for _, successor := range []string{"", "here", "there"} {
			_, c := bank(t, 1)
			e := ephemeral(t, c, time.Hour)
			if successor != "" {
				mustPut(t, c, "svc", successor)
			} else if err := c.Delete(t.Context(), "svc"); err != nil {
				t.Fatal(err)
			}
			select {
			case <-e.Done():
			case <-time.After(20 * time.Second):
			}
			err := e.Close(t.Context())
			if item, _ := c.Get(t.Context(), "svc"); err != nil || !errors.Is(e.Err(), client.ErrKeyLost) || string(item.Value) != successor {
				t.Errorf("successor %q: %v, %v; the key has %q", successor, err, e.Err(), item.Value)
			}
		}
	})
}

// inMemory lets a node answer without a connection, so that requests take no time. It has no watches: only renewals can show a loss.
type inMemory struct {
	node   http.Handler
	writes atomic.Int32 // puts with a TTL that the node has done
	// spoil, if set, is called after each of them, and says whether its response is lost.
	spoil func(n int32) bool
	down  atomic.Bool // requests get no response
}

func (m *inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	if m.down.Load() {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	if trace := httptrace.ContextClientTrace(r.Context()); trace != nil {
		trace.GotConn(httptrace.GotConnInfo{})
	}
	w := httptest.NewRecorder()
	if r.URL.Path == api.PathWatch {
		clienttest.WriteProblem(w, r, api.ErrForbidden)
		return w.Result(), nil
	}
	m.node.ServeHTTP(w, r)
	if strings.Contains(r.URL.RawQuery, "ttl") && w.Code < 300 {
		if n := m.writes.Add(1); m.spoil != nil && m.spoil(n) {
			return nil, errors.New("connection reset")
		}
	}
	return w.Result(), nil
}

func inBubble(t *testing.T, test func(t *testing.T, m *inMemory, c *client.Client)) {
	testnet.Virtual(t, func(t *testing.T) {
		m := &inMemory{node: clienttest.NewHandler("n1:1")}
		test(t, m, newClient(t, client.Config{Nodes: []string{"n1:1"}, Direct: true, HTTPClient: &http.Client{Transport: m}}))
	})
}

func TestEphemeralKeyIsRenewedThreeTimesInATTL(t *testing.T) {
	inBubble(t, func(t *testing.T, m *inMemory, c *client.Client) {
		e := ephemeral(t, c, 15*time.Second)
		time.Sleep(61 * time.Second) // on synctest's clock
		if e.Err() != nil || m.writes.Load() != 1+12 {
			t.Errorf("%d writes in a minute: %v", m.writes.Load(), e.Err())
		}
		m.down.Store(true)
		last := time.Now().Add(-time.Second)
		<-e.Done()
		if took := time.Since(last); took != 14250*time.Millisecond || !errors.Is(e.Err(), client.ErrKeyLost) {
			t.Errorf("%v after the last renewal: %v", took, e.Err())
		}
	})
}

func TestEphemeralKeySaysWhyItWasNotRenewed(t *testing.T) {
	inBubble(t, func(t *testing.T, m *inMemory, c *client.Client) {
		node := m.node
		m.node = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("If-Match") != "" {
				clienttest.WriteProblem(w, r, api.ErrUnauthorized)
				return
			}
			node.ServeHTTP(w, r)
		})
		e := ephemeral(t, c, 10*time.Second)
		<-e.Done()
		if err := e.Err(); !errors.Is(err, client.ErrKeyLost) || !errors.Is(err, client.ErrUnauthorized) {
			t.Error(err)
		}
	})
}

func TestEphemeralKeySurvivesLostResponses(t *testing.T) {
	inBubble(t, func(t *testing.T, m *inMemory, c *client.Client) {
		m.spoil = func(n int32) bool { return n%2 == 1 } // also that of the first write
		e := ephemeral(t, c, 10*time.Second)
		time.Sleep(time.Minute) // on synctest's clock
		if e.Err() != nil || m.writes.Load() < 20 {
			t.Errorf("after %d writes: %v", m.writes.Load(), e.Err())
		}
		err := e.Close(t.Context())
		if exists, _ := c.Exists(t.Context(), "svc"); exists || err != nil {
			t.Errorf("exists %v: %v", exists, err)
		}
	})
}

// In this test a successor with the same value arrives while the holder does not know the version of its own last write.
func TestEphemeralKeyLeavesItsSuccessorAlone(t *testing.T) {
	inBubble(t, func(t *testing.T, m *inMemory, c *client.Client) {
		var successor client.PutResult
		m.spoil = func(n int32) bool {
			if n == 2 {
				successor, _ = c.Put(t.Context(), "svc", []byte("here"))
			}
			return n == 2
		}
		e := ephemeral(t, c, 10*time.Second)
		time.Sleep(6 * time.Second) // on synctest's clock
		err := e.Close(t.Context())
		if item, _ := c.Get(t.Context(), "svc"); err != nil || !errors.Is(e.Err(), client.ErrKeyLost) || item.Version == 0 || item.Version != successor.Version {
			t.Errorf("%v, %v; the key is %+v, the successor wrote %+v", err, e.Err(), item, successor)
		}
	})
}
