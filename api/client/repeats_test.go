package client_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// failWrites gives all requests of r that may write to fail. It returns their count.
func (r *rig) failWrites(fail http.HandlerFunc) *atomic.Int32 {
	node, count := r.node, new(atomic.Int32)
	r.node = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Method == http.MethodGet {
			node.ServeHTTP(w, req)
			return
		}
		count.Add(1)
		fail(w, req)
	})
	return count
}

// TestNoWriteInDoubtIsRepeated tries each way to write against each answer after which the write may have happened. The token file has a
// new token meanwhile, which is no reason to repeat it either.
func TestNoWriteInDoubtIsRepeated(t *testing.T) {
	writes := map[string]func(ctx context.Context, r *rig) []error{
		"put":    func(ctx context.Context, r *rig) []error { return []error{r.put(ctx, "a")()} },
		"delete": func(ctx context.Context, r *rig) []error { return []error{r.Delete(ctx, "a")} },
		"merged": func(ctx context.Context, r *rig) []error { return r.together(r.put(ctx, "a"), r.put(ctx, "b")) },
		"update": func(ctx context.Context, r *rig) []error {
			return []error{r.Update(ctx, "a", func([]byte) ([]byte, error) { return []byte("v"), nil })}
		},
		"transaction": func(ctx context.Context, r *rig) []error {
			_, err := r.Transact(ctx, client.NewTxn().Add("a", 1))
			return []error{err}
		},
		"many": func(ctx context.Context, r *rig) []error {
			results, _ := r.PutMany(ctx, []client.KeyValue{{Key: "a"}, {Key: "b"}})
			return []error{results[0].Err, results[1].Err}
		},
	}
	answers := map[string]http.HandlerFunc{
		"500 of a proxy": plain(500), "502 of a proxy": plain(502), "503 of a proxy": plain(503), "504 of a proxy": plain(504),
		"503 of a proxy with Retry-After": func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(api.HeaderRetryAfter, "1")
			document(`{"message":"no healthy upstream","retryable":true}`)(w, r)
		},
		"retryable without an outcome": document(`{"type":"` + problemTypeBase + `x","status":503,"code":"x","retryable":true}`),
		"retryable and unknown":        document(`{"type":"` + problemTypeBase + `x","status":503,"code":"x","retryable":true,"outcome":"unknown"}`),
		"unknown outcome":              problem(api.ErrUnknownOutcome), "internal": problem(api.ErrInternal), "hang-up": hangUp, "cut": cutBody,
	}
	file := filepath.Join(t.TempDir(), "token")
	setToken := func(token string) {
		if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
			t.Error(err)
		}
	}
	setToken("old")
	for way, write := range writes {
		for name, answer := range answers {
			t.Run(way+", "+name, func(t *testing.T) {
				withRig(t, client.Config{TokenFile: file}, func(t *testing.T, r *rig) {
					setToken("new")
					defer setToken("old")
					sent := r.failWrites(answer)
					r.want(write(t.Context(), r), client.ErrUnknownOutcome, client.ErrUnknownOutcome)
					if sent.Load() != 1 {
						t.Errorf("%d requests", sent.Load())
					}
				})
			})
		}
	}
}

// The node reports an unknown outcome with the ID of the transaction, and a state for that ID.
func TestTransactionInDoubtEnds(t *testing.T) {
	for _, c := range []struct {
		name     string
		txn      *client.Txn
		state    api.TxnState
		timeout  time.Duration
		want     error
		requests int32 // at most; 0: any number
	}{
		{"it stays pending", client.NewTxn(), api.TxnPending, 0, client.ErrUnknownOutcome, 1},
		{"each is aborted", client.NewTxn(), api.TxnAborted, 0, client.ErrConflict, 30},
		{"each is aborted, and time is short", client.NewTxn(), api.TxnAborted, time.Second, client.ErrConflict, 29},
		{"another attempt under its key may commit", client.NewTxn(client.ExactlyOnce()), api.TxnAborted, 0, client.ErrUnknownOutcome, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.txn.Add("a", 1)
			// Requests take no time. Otherwise the deadline could pass during one, after a random pause, and its outcome would be unknown.
			withRigAt(t, 0, client.Config{MaxAttempts: 30}, func(t *testing.T, r *rig) {
				r.node = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					_, _ = fmt.Fprintf(w, `{"txn":"7","status":%q}`, c.state)
				})
				sent := r.failWrites(document(`{"type":"` + problemTypeBase + `unknown_outcome","status":503,"code":"unknown_outcome","outcome":"unknown","txn":"7"}`))
				ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(c.timeout, time.Hour))
				defer cancel()
				began := time.Now()
				_, err := r.Transact(ctx, c.txn)
				r.want([]error{err}, c.want)
				if c.requests > 0 && sent.Load() > c.requests || time.Since(began) > 2*time.Minute {
					t.Errorf("%d requests in %v", sent.Load(), time.Since(began))
				}
			})
		})
	}
}

func TestCanceledWriteIsAbortedAndNotSent(t *testing.T) {
	withRig(t, client.Config{}, func(t *testing.T, r *rig) {
		r.want([]error{r.put(t.Context(), "first")()}, nil)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if failed, ok := errors.AsType[*client.Error](r.put(ctx, "second")()); !ok || failed.Outcome != api.Aborted {
			t.Errorf("%+v", failed)
		}
		time.Sleep(time.Second) // on synctest's clock
		r.saw("PUT first")
	})
}

func TestUpdateTakesNoFailedReadForAnAbsentKey(t *testing.T) {
	withRig(t, client.Config{}, func(t *testing.T, r *rig) {
		r.node = problem(api.ErrForbidden)
		err := r.Update(t.Context(), "a", func([]byte) ([]byte, error) { return nil, errors.New("it was called") })
		r.want([]error{err}, client.ErrForbidden)
	})
}

// Nodes keep the idempotency keys of each principal apart, so under the new token a payment would happen again.
func TestAllWritesInDoubtKeepTheirToken(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node := liveNode(t)
		c := replacedToken(t, client.Config{Nodes: []string{node.Addr()}})
		for i, key := range []string{"pay-1", "pay-2", "pay-1", "pay-2"} {
			var asked atomic.Int32
			node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				switch {
				case r.URL.Path != api.PathTxn || hasToken(r, "new"):
					return false
				case i >= 2:
					problem(api.ErrUnauthorized)(w, r)
				case asked.Add(1) == 1:
					hangUp(w, r)
				default: // ends the call in doubt, and leaves the token as it is
					problem(api.ErrInvalid)(w, r)
				}
				return true
			})
			if _, err := c.Transact(t.Context(), client.NewTxn().Add("acct", 1).IdempotencyKey(key)); !errors.Is(err, client.ErrUnknownOutcome) {
				t.Errorf("call %d: %v", i, err)
			}
		}
	})
}
