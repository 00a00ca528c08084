package client_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// failingProxy returns a client behind a proxy that passes all requests on. It replaces the first response for path with status.
func failingProxy(t *testing.T, node http.Handler, path string, status int) *client.Client {
	var failed atomic.Bool
	proxy := newTunnel(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != path || failed.Swap(true) {
			node.ServeHTTP(w, r)
			return
		}
		node.ServeHTTP(httptest.NewRecorder(), r)
		http.Error(w, `{"code":"900800"}`, status)
	}))
	return newClient(t, client.Config{Nodes: []string{proxy.addr()}, Direct: true})
}

func TestA408OfAProxyDoublesNoWrite(t *testing.T) {
	for name, tc := range map[string]struct {
		txn  *client.Txn
		want error
	}{
		"without an idempotency key": {client.NewTxn(), client.ErrUnknownOutcome},
		"with an idempotency key":    {client.NewTxn(client.ExactlyOnce()), nil},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			c := failingProxy(t, newCluster(t, 1).Nodes[0], api.PathTxn, http.StatusRequestTimeout)
			if _, err := c.Transact(t.Context(), tc.txn.Add("n", 1)); !errors.Is(err, tc.want) {
				t.Errorf("%v, want %v", err, tc.want)
			}
			if item, err := c.Get(t.Context(), "n"); err != nil || string(item.Value) != "1" {
				t.Errorf("the counter is %s, %v", item.Value, err)
			}
		})
	}
}

func TestOutcomeOfAnUploadThatAProxyFails(t *testing.T) {
	node := asNode(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) })
	for status, unknown := range map[int]bool{408: true, 413: false, 429: false, 502: true, 503: true, 504: true} {
		testnet.Run(t, http.StatusText(status), func(t *testing.T) {
			c := failingProxy(t, node, api.PathRestore, status)
			_, err := c.Restore(t.Context(), strings.NewReader("backup"))
			if failed, ok := errors.AsType[*client.Error](err); !ok || failed.Attempts != 1 || errors.Is(err, client.ErrUnknownOutcome) != unknown {
				t.Errorf("%v, want one attempt, and an unknown outcome: %t", err, unknown)
			}
		})
	}
}

func TestDownloadOutlastsA408Or429OfAProxy(t *testing.T) {
	node := asNode(func(http.ResponseWriter, *http.Request) {})
	for _, status := range []int{http.StatusRequestTimeout, http.StatusTooManyRequests} {
		testnet.Run(t, http.StatusText(status), func(t *testing.T) {
			backup, err := failingProxy(t, node, api.PathBackup, status).Backup(t.Context(), "")
			if err != nil {
				t.Fatal(err)
			}
			_ = backup.Close()
		})
	}
}

func TestExportOutlastsA408Or429OfAProxy(t *testing.T) {
	for _, status := range []int{http.StatusRequestTimeout, http.StatusTooManyRequests} {
		testnet.Run(t, http.StatusText(status), func(t *testing.T) {
			node := newCluster(t, 1).Nodes[0]
			var refusedAt time.Time
			c, _ := answering(t, func(w http.ResponseWriter, r *http.Request) {
				refusedAt = time.Now()
				w.Header().Set("Retry-After", "2")
				errorOfProxy(status)(w, r)
			}, node.ServeHTTP)
			if _, err := c.Export(t.Context(), io.Discard, client.ExportOptions{}); err != nil || time.Since(refusedAt) < 2*time.Second {
				t.Errorf("%v, %v after the refusal", err, time.Since(refusedAt))
			}
		})
	}
}
