package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/cluster/members/bootstrap"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// propose has a node that reaches no other one handle steps of the bootstrap protocol, and stops it.
func (r *roster) propose(i int, q bootstrap.Request, steps ...bootstrap.Step) {
	r.t.Helper()
	c := r.configs[i]
	c.Join, c.Expect = []string{c.Gossip, r.addrs(1)[0]}, 2
	n := r.startWith(i, c)
	mux := http.NewServeMux()
	n.formation.Handle(mux.Handle)
	q.Ballot, q.Settings = bootstrap.Ballot{Round: 1}, bootstrap.Settings{
		Expect: c.Expect, Join: slices.Sorted(slices.Values(c.Join)), Partitions: c.Partitions, Replicas: c.Replicas,
	}
	for _, q.Step = range steps {
		body, err := json.Marshal(q)
		r.must("encode", err)
		r.wait(fmt.Sprint("an answer to ", q.Step), func() bool {
			w := httptest.NewRecorder()
			mux.ServeHTTP(w, httptest.NewRequestWithContext(r.t.Context(), http.MethodPost, "/peer/v1/form", bytes.NewReader(body)))
			var reply bootstrap.Reply
			return json.Unmarshal(w.Body.Bytes(), &reply) == nil && (reply.Granted || reply.Formed)
		})
		if q.Step == bootstrap.Formed {
			r.wait("it is a member", n.proc.IsMember)
		}
	}
	r.stop(i)
}

// losesQueries is a connection on which the first questions about the forming of the cluster fail.
type losesQueries struct {
	net.Conn
	left *atomic.Int32
}

func (c losesQueries) Write(b []byte) (int, error) {
	if bytes.HasPrefix(b, []byte("POST /peer/v1/form")) && c.left.Add(-1) >= 0 {
		return 0, errors.Join(errCut, c.Close())
	}
	return c.Conn.Write(b)
}

// A first member stops after its vote and before it hears "formed", and starts again without --expect. With two replicas its groups
// need its vote, so it must create its replicas as the others did: no leader ever would.
func TestFounderThatMissedTheFormingCreatesItsReplicas(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		late        int
		lostQueries int32
	}{
		"a voter of the metadata group":     {late: 2},
		"admitted before it gets an answer": {late: 3, lostQueries: 4},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				r := newRoster(t, 3, func(_ int, c *Config) { c.Replicas = 2 })
				s := r.firstState(3)
				place(s, 0, 2, 3)
				var others []int
				for i := 1; i <= 3; i++ {
					steps := []bootstrap.Step{bootstrap.Prepare, bootstrap.Accept}
					if i != c.late {
						steps, others = append(steps, bootstrap.Formed), append(others, i)
					}
					r.propose(i, bootstrap.Request{State: s}, steps...)
				}
				r.start(others...)
				late := r.configs[c.late]
				var left atomic.Int32
				left.Store(c.lostQueries)
				late.dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
					conn, err := r.configs[c.late].dial(ctx, network, addr)
					return losesQueries{conn, &left}, err
				}
				r.startWith(c.late, late)
				r.awaitLeaders(1)
			})
		})
	}
}
