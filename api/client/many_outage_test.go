package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/api/internal/batchwire"
)

func numberedPuts(prefix string, n int) (keys []string, puts []client.KeyValue) {
	for i := range n {
		keys, puts = append(keys, fmt.Sprint(prefix, i)), append(puts, client.KeyValue{Key: fmt.Sprint(prefix, i)})
	}
	return keys, puts
}

func refusedResult(index int, err error) batchwire.Result {
	p := api.NewProblem(err, true)
	body, _ := json.Marshal(p)
	return batchwire.Result{Index: index, Status: p.Status, Body: body}
}

// While the cluster refuses all requests, GetMany and PutMany fail about as soon as Get does, however many keys they have.
func TestManyKeysFailSoonInAnOutage(t *testing.T) {
	withRig(t, client.Config{MaxAttempts: 3}, func(t *testing.T, r *rig) {
		r.node = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if req.URL.Path != api.PathHealth {
				time.Sleep(time.Second) // on synctest's clock
			}
			clienttest.WriteProblem(w, req, api.ErrUnavailable)
		})
		keys, puts := numberedPuts("k", 4000)
		failsAfter := func(call func() error) time.Duration {
			began := time.Now()
			if err := call(); !errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrUnknownOutcome) {
				t.Fatal(err)
			}
			return time.Since(began)
		}
		single := failsAfter(r.get("k"))
		for name, call := range map[string]func() error{
			"GetMany":               func() error { _, err := r.GetMany(t.Context(), keys); return err },
			"PutMany":               func() error { _, err := r.PutMany(t.Context(), puts); return err },
			"GetMany without batch": func() error { _, err := r.GetMany(t.Context(), keys, client.Stale()); return err },
		} {
			if took := failsAfter(call); took > 3*single {
				t.Errorf("%s of %d keys fails after %v, a Get after %v", name, len(keys), took, single)
			}
		}
	})
}

func TestUnavailableKeysFailNoOthersOfMany(t *testing.T) {
	withRig(t, client.Config{}, func(t *testing.T, r *rig) {
		r.intercept(func(w http.ResponseWriter, _ *http.Request, ops []api.BatchOp) {
			var results []batchwire.Result
			for i, op := range ops {
				if results = append(results, done(i)); strings.HasPrefix(string(op.Key), "down") {
					results[i] = refusedResult(i, api.ErrUnavailable)
				}
			}
			stream(w, results...)
		})
		_, down := numberedPuts("down", 1100) // more than a batch
		_, up := numberedPuts("up", 1100)
		ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
		defer cancel()
		results, _ := r.PutMany(ctx, append(down, up...))
		for i, res := range results {
			if got := kindOf(res.Err); got != map[bool]string{true: "unavailable", false: "success"}[i < len(down)] {
				t.Fatalf("put %d: %s: %v", i, got, res.Err)
			}
		}
	})
}

func TestPutManyPrefersAnUnknownOutcome(t *testing.T) {
	withRig(t, client.Config{}, func(t *testing.T, r *rig) {
		r.intercept(func(w http.ResponseWriter, _ *http.Request, _ []api.BatchOp) {
			stream(w, refusedResult(0, api.ErrForbidden), refusedResult(1, api.ErrUnknownOutcome))
		})
		if _, err := r.PutMany(t.Context(), []client.KeyValue{{Key: "a"}, {Key: "b"}}); !errors.Is(err, client.ErrUnknownOutcome) {
			t.Error(err)
		}
	})
}

// The outcome of each put would be unknown.
func TestPutManySendsNothingToAFrozenNode(t *testing.T) {
	withRig(t, client.Config{}, func(t *testing.T, r *rig) {
		r.node = http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) { <-req.Context().Done() })
		_, err := r.PutMany(t.Context(), []client.KeyValue{{Key: "a"}, {Key: "b"}})
		r.want([]error{err}, client.ErrUnavailable)
		r.saw()
	})
}
