package client_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// A node that is cut off from its cluster ends the stream in the regular way and refuses the next one, but says that it is alive.
func TestWatchLeavesNodeThatIsCutOff(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 2)
		var cutOff atomic.Int32 // the node that was asked first, from 1
		for i, n := range cluster.Nodes {
			n.Intercept(func(rw http.ResponseWriter, r *http.Request) bool {
				switch {
				case r.URL.Path != api.PathWatch:
					return false
				case cutOff.CompareAndSwap(0, int32(i+1)):
					rw.Header().Set("Content-Type", api.TypeEventStream)
					fmt.Fprint(rw, "event: ready\ndata: {\"cursor\":\"w0\"}\nid: w0\n\n: \nid: w1\n\n")
				case cutOff.Load() == int32(i+1):
					clienttest.WriteProblem(rw, r, api.ErrUnavailable)
				default:
					return false
				}
				return true
			})
		}
		c := newClient(t, client.Config{Nodes: cluster.Addrs()})
		mustPut(t, c, "a1", "x")
		mustPut(t, c, "a2", "x")
		w, err := c.Watch(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		if got := nextEvent(t, w); got != "put a2=x v2 " {
			t.Errorf("got %q", got)
		}
	})
}
