package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestOutageIsReportedOnceAndThenItsEnd(t *testing.T) {
	waits := map[string]func(context.Context, *client.Client){
		"follow": func(ctx context.Context, c *client.Client) {
			_, _ = read(c.Follow(ctx, "log/{1}", client.JournalStart()), 0)
		},
		"watch": func(ctx context.Context, c *client.Client) {
			if w, err := c.Watch(ctx, ""); err == nil {
				_, _ = w.Next(ctx)
				w.Close()
			}
		},
	}
	refuse := func(node *clienttest.Node) {
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			clienttest.WriteProblem(w, r, api.ErrUnavailable)
			return true
		})
		node.CloseClientConnections()
	}
	for name, wait := range waits {
		for fault, c := range map[string]struct {
			begin  func(*clienttest.Node)
			length time.Duration
			want   int
		}{
			"refusals":    {refuse, 15 * time.Second, 2},
			"an election": {refuse, 3 * time.Second, 0},
			"a freeze":    {(*clienttest.Node).Freeze, time.Minute, 2},
		} {
			testnet.Run(t, name+" during "+fault, func(t *testing.T) {
				cluster, reports := newCluster(t, 1), make(chan error, 100)
				node := cluster.Nodes[0]
				time.AfterFunc(time.Minute, func() {
					c.begin(node)
					time.Sleep(c.length)
					node.Intercept(nil)
					node.Thaw()
				})
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
				defer cancel()
				wait(ctx, newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true, OnOutage: func(err error) { reports <- err }}))
				if len(reports) != c.want {
					t.Fatalf("%d reports, want %d", len(reports), c.want)
				}
				if c.want == 0 {
					return
				}
				if begin, end := <-reports, <-reports; !errors.Is(begin, client.ErrUnavailable) || end != nil {
					t.Errorf("it reported %v, and then %v", begin, end)
				}
			})
		}
	}
}

func TestHangingWritesDelayNoOthers(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 2)
		c := newClient(t, client.Config{Nodes: cluster.Addrs()})
		keyOf := map[*clienttest.Node]string{}
		for i := 0; len(keyOf) < 2; i++ {
			keyOf[cluster.Leader(fmt.Sprint(i))] = fmt.Sprint(i)
		}
		for range 2 { // the second time, the client knows the leaders
			time.Sleep(100 * time.Millisecond)
			for _, key := range keyOf {
				mustPut(t, c, key, "")
			}
		}
		cluster.Nodes[0].Freeze()
		var hanging sync.WaitGroup
		defer hanging.Wait()
		for range 2000 {
			hanging.Go(func() {
				if _, err := c.Put(t.Context(), keyOf[cluster.Nodes[0]], nil); !errors.Is(err, client.ErrUnknownOutcome) {
					t.Errorf("a write to the frozen node: %v", err)
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		began := time.Now()
		mustPut(t, c, keyOf[cluster.Nodes[1]], "")
		if took := time.Since(began); took > 20*time.Millisecond {
			t.Errorf("a write to the healthy node took %v", took)
		}
	})
}
