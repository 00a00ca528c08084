package client_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/api/internal/batchwire"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestManyKeys(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		for _, released := range []bool{false, true} {
			node := newCluster(t, 1).Nodes[0]
			node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				if released && r.URL.Path == api.PathBatch {
					clienttest.WriteProblem(w, r, api.ErrNoRoute)
					return true
				}
				return false
			})
			c := newClient(t, client.Config{Nodes: []string{node.Addr()}, Direct: true}).WithPrefix("p/")
			var puts []client.KeyValue
			var keys []string
			for i := range 1100 {
				keys, puts = append(keys, fmt.Sprint(i)), append(puts, client.KeyValue{Key: fmt.Sprint(i), Value: fmt.Append(nil, "v", i)})
			}
			written, err := c.PutMany(t.Context(), puts, client.ContentType("a/b"))
			read, readErr := c.GetMany(t.Context(), append(keys, "absent"))
			if err != nil || readErr != nil || !errors.Is(read[len(keys)].Err, client.ErrNotFound) {
				t.Fatal(err, readErr, read[len(keys)].Err)
			}
			for i, p := range puts {
				if r := read[i]; r.Key != p.Key || string(r.Value) != string(p.Value) || r.Version != written[i].Version || r.ContentType != "a/b" || !written[i].Created {
					t.Fatalf("%+v after %+v", r, written[i])
				}
			}
			if got, want := len(node.Requests()), map[bool]int{false: 4, true: 1 + 2*len(keys) + 1}[released]; got != want {
				t.Errorf("released %t: %d requests, want %d", released, got, want)
			}
		}
	})
}

func TestEachOfManyHasItsOwnError(t *testing.T) {
	withRig(t, client.Config{}, func(t *testing.T, r *rig) {
		putMany := func(puts ...client.KeyValue) (errs []error) {
			results, err := r.PutMany(t.Context(), puts)
			for _, res := range results {
				errs = append(errs, res.Err)
			}
			if !errors.Is(errors.Join(errs...), err) {
				t.Errorf("%v is none of %v", err, errs)
			}
			return errs
		}
		r.want(putMany(client.KeyValue{Key: "a"}, client.KeyValue{Key: ""}, client.KeyValue{Key: "b", Options: []client.PutOption{client.IfMatch(7)}},
			client.KeyValue{Key: "c", Options: []client.PutOption{client.IdempotencyKey("1")}}), nil, client.ErrInvalid, client.ErrConditionFailed, nil)
		r.saw("batch a b", "PUT c")

		r.intercept(func(w http.ResponseWriter, _ *http.Request, _ []api.BatchOp) {
			stream(w, done(1), batchwire.Result{Index: 2})
		})
		r.want(putMany(client.KeyValue{Key: "a"}, client.KeyValue{Key: "b"}, client.KeyValue{Key: "c"}), client.ErrUnknownOutcome, nil, nil)
		r.saw("batch a b c", "PUT c")
	})
}

// nginx refuses bodies of more than 1 MiB by default.
func TestPutManyPassesTheUsualLimitOfProxies(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node := newCluster(t, 1).Nodes[0]
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.ContentLength > 1<<20 {
				_, _ = io.Copy(io.Discard, r.Body)
				w.WriteHeader(http.StatusRequestEntityTooLarge)
			}
			return r.ContentLength > 1<<20
		})
		c := newClient(t, client.Config{Nodes: []string{node.Addr()}, Direct: true})
		_, err := c.PutMany(t.Context(), slices.Repeat([]client.KeyValue{{Key: "k", Value: make([]byte, 100<<10)}}, 20))
		if got := len(node.Requests()); err != nil || got != 2 {
			t.Errorf("%d requests, want 2; %v", got, err)
		}
	})
}

func TestGetManyBeyondTheValuesOfABatch(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c := newClient(t, client.Config{Nodes: newCluster(t, 1).Addrs()})
		if _, err := c.Put(t.Context(), "large", make([]byte, 1<<20)); err != nil {
			t.Fatal(err)
		}
		results, err := c.GetMany(t.Context(), strings.Fields(strings.Repeat("large ", 10)))
		for _, r := range results {
			if err != nil || len(r.Value) != 1<<20 {
				t.Fatalf("%d bytes, %v", len(r.Value), err)
			}
		}
	})
}
