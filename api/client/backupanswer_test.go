package client_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// A node has said why the backup fails. That the last attempt goes to a node that is down does not hide it.
func TestBackupReturnsTheAnswerOfANode(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		up := testnet.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			p := api.NewProblem(fmt.Errorf("%w: partition 3 has no leader", api.ErrUnavailable), false)
			w.Header().Set(api.HeaderContentType, api.TypeProblem)
			w.WriteHeader(p.Status)
			_ = json.NewEncoder(w).Encode(p)
		}))
		down := deadAddr(t)
		addr := up.Listener.Addr().String()
		for attempts := 2; attempts <= 4; attempts++ {
			c := newClient(t, client.Config{Nodes: []string{addr, down}, Direct: true, MaxAttempts: attempts})
			_, err := c.Backup(t.Context(), "")
			var failed *client.Error
			var answer *api.Problem
			if !errors.As(err, &failed) || failed.Node != addr || !errors.As(err, &answer) || !errors.Is(err, api.ErrUnavailable) {
				t.Errorf("%d attempts: %v; want the 503 of %s", attempts, err, addr)
			}
		}
	})
}

// A node that waits to join a cluster answers its health check. An archiver that names it first must not stay with it.
func TestStreamsPassANodeThatIsNotReady(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		joining := testnet.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if p := api.NewProblem(api.ErrNotReady, false); r.URL.Path != api.PathHealth {
				w.Header().Set(api.HeaderContentType, api.TypeProblem)
				w.WriteHeader(p.Status)
				_ = json.NewEncoder(w).Encode(p)
			}
		}))
		member := testnet.Serve(t, asNode(func(http.ResponseWriter, *http.Request) {}))
		c := newClient(t, client.Config{Nodes: []string{joining.Listener.Addr().String(), member.Listener.Addr().String()}, Direct: true})
		stream, err := c.Changes(t.Context(), []byte("position"))
		if err != nil {
			t.Fatal(err)
		}
		stream.Close()
	})
}
