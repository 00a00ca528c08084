package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/api/internal/batchwire"
)

// withTxnRig is withRig for a client that knows the leaders.
func withTxnRig(t *testing.T, cfg client.Config, test func(t *testing.T, r *rig)) {
	runRig(t, 100*time.Microsecond, cfg, func(t *testing.T, r *rig) {
		r.together() // its calls make the client fetch the ring
		test(t, r)
		time.Sleep(time.Second) // the end of a response comes after its last result
	})
}

func firstKey(txn []byte) string {
	t, _ := api.DecodeTxn(txn, 0)
	return string(t.Then[0].Key)
}

func describeTxns(body []byte) string {
	words := []string{"txns"}
	txns, _ := batchwire.DecodeTxns(body)
	for _, t := range txns {
		words = append(words, firstKey(t.Body))
	}
	return strings.Join(words, " ")
}

func (r *rig) interceptTxns(onTxns http.HandlerFunc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.onTxns = onTxns
}

func (r *rig) txn(ctx context.Context, t *client.Txn) func() error {
	return func() error {
		_, err := r.Transact(ctx, t)
		return err
	}
}

func addOne(key string) *client.Txn { return client.NewTxn().Add(key, 1) }

// streamText sends a part of the results of transactions at once.
func streamText(w http.ResponseWriter, text string) {
	w.Header().Set("Content-Type", api.TypeNDJSON)
	_, _ = io.WriteString(w, text)
	_ = http.NewResponseController(w).Flush()
}

// committedLine returns the line of a transaction that has read a value.
func committedLine(index int, value string) string {
	return fmt.Sprintf(`{"index":%d,"status":200,"body":{"txn":"t","committed":true,"branch":"then","results":[{"key":"k","value":"%s"}]}}`+"\n", index, value)
}

const endLine = `{"end":true}` + "\n"

func TestMergedTxnIsTheSameRequestAsASingleOne(t *testing.T) {
	for _, mergedFirst := range []bool{true, false} {
		withTxnRig(t, client.Config{}, func(t *testing.T, r *rig) {
			var results [2]*client.TxnResult
			prefixed := func(result **client.TxnResult) func() error {
				return func() (err error) {
					*result, err = r.WithPrefix("p/").Transact(t.Context(), addOne("n").Put("v", []byte("\xff<")).Get("v").IdempotencyKey("é"))
					return err
				}
			}
			run := func(merged bool, result **client.TxnResult, third *client.Txn) (errs []error) {
				calls := []func() error{
					prefixed(result), r.txn(t.Context(), addOne("f").IfExists("f").IdempotencyKey(`a "b\`)), r.txn(t.Context(), third.IdempotencyKey("3")),
				}
				if merged {
					defer r.saw("txns p/n f x")
					return r.together(calls...)
				}
				defer r.saw("TXN p/n", "TXN f", "TXN x")
				return []error{calls[0](), calls[1](), calls[2]()}
			}
			first := run(mergedFirst, &results[0], addOne("x"))
			second := run(!mergedFirst, &results[1], addOne("x").Get("y"))
			r.want(first, nil, client.ErrConditionFailed, nil)
			if r.want(second, nil, client.ErrConditionFailed, api.ErrKeyReused); t.Failed() {
				return
			}
			for i, err := range []error{first[1], second[1]} {
				failed, _ := errors.AsType[*client.Error](err)
				got := results[i]
				if n, _ := got.Results[0].Int(); n != 1 || got.Results[2].Key != "v" || string(got.Results[2].Value) != "\xff<" ||
					got.Replayed != (i == 1) || failed.Replayed != (i == 1) {
					t.Errorf("run %d, merged first %t: %+v, %+v", i, mergedFirst, got, *failed)
				}
			}
		})
	}
}

func TestTxnsThatGoAlone(t *testing.T) {
	withTxnRig(t, client.Config{}, func(t *testing.T, r *rig) {
		ctx := t.Context()
		r.want(r.together(
			r.txn(ctx, addOne("a")), r.txn(ctx, client.NewTxn(client.ExactlyOnce()).Add("b", 1)),
			r.txn(ctx, client.NewTxn().Get("c")), r.txn(ctx, client.NewTxn().Get("d")),
			r.txn(ctx, addOne("space").IdempotencyKey("k ")), r.txn(ctx, addOne("accent").IdempotencyKey("é")),
			r.txn(ctx, addOne("large").Put("v", bytes.Repeat([]byte("v"), 16<<10))),
			r.txn(ctx, client.TxnFromJSON([]byte(` {"then":[{"op":"delete","key":"raw"}]}`))),
			func() error {
				_, err := r.Import(ctx, func(yield func(client.Item, error) bool) { yield(client.Item{Key: "import"}, nil) }, client.ImportOptions{})
				return err
			},
		), make([]error, 9)...)
		r.saw("txns a b", "txns c d", "TXN space", "TXN accent", "TXN large", "TXN raw", "TXN import u=7")
	})
	for _, cfg := range []client.Config{{NoMerge: true}, {Direct: true}} {
		withTxnRig(t, cfg, func(t *testing.T, r *rig) {
			r.want(r.together(r.txn(t.Context(), addOne("a")), r.txn(t.Context(), addOne("b"))), nil, nil)
			r.saw("TXN a", "TXN b")
		})
	}
}

// A transaction whose result has come keeps it. Of the others, only one with an idempotency key is sent again, and it has no second effect.
func TestBrokenAnswerToMergedTxns(t *testing.T) {
	unknown, first := client.ErrUnknownOutcome, committedLine(0, "")
	for name, c := range map[string]struct {
		status int
		text   string
		first  error
	}{
		"lost":               {0, "", unknown},
		"502 of a proxy":     {502, "", unknown},
		"503 of a proxy":     {503, "", unknown},
		"204 of a proxy":     {204, "", unknown},
		"cut":                {0, first + strings.TrimSuffix(committedLine(1, ""), "}\n"), nil},
		"without its end":    {200, first, nil},
		"ends early":         {200, first + endLine, nil},
		"has a result twice": {200, first + first + committedLine(1, ""), nil},
		"has another result": {200, first + committedLine(3, "") + committedLine(1, ""), nil},
		"lacks an index":     {200, `{"status":400}` + "\n" + endLine, unknown},
	} {
		t.Run(name, func(t *testing.T) {
			withTxnRig(t, client.Config{}, func(t *testing.T, r *rig) {
				r.interceptTxns(func(w http.ResponseWriter, req *http.Request) {
					r.node.ServeHTTP(httptest.NewRecorder(), req)
					if c.text != "" {
						streamText(w, c.text)
					}
					if c.status == 0 {
						time.Sleep(time.Second)
						panic(http.ErrAbortHandler)
					} else if c.text == "" {
						w.WriteHeader(c.status)
					}
				})
				ctx := t.Context()
				r.want(r.together(r.txn(ctx, addOne("a")), r.txn(ctx, addOne("b")), r.txn(ctx, addOne("once").IdempotencyKey("1"))), c.first, unknown, nil)
				r.saw("txns a b once", "TXN once")
				if it, err := r.Get(ctx, "once"); string(it.Value) != "1" {
					t.Errorf("%q, %v", it.Value, err)
				}
			})
		})
	}
}

func TestEachMergedTxnHasItsOwnEnd(t *testing.T) {
	withTxnRig(t, client.Config{}, func(t *testing.T, r *rig) {
		failed := func(index int, err error) string {
			w := httptest.NewRecorder()
			clienttest.WriteProblem(w, httptest.NewRequest("POST", "/", nil), err)
			return fmt.Sprintf(`{"index":%d,"status":%d,"retry_after":3,"body":%s}`+"\n", index, w.Code, bytes.TrimSpace(w.Body.Bytes()))
		}
		leaving, leave := context.WithCancel(t.Context())
		r.interceptTxns(func(w http.ResponseWriter, req *http.Request) {
			streamText(w, committedLine(1, "")+failed(2, api.ErrUnavailable)+failed(3, api.ErrUnknownOutcome))
			<-req.Context().Done()
		})
		ctx, began := t.Context(), time.Now()
		r.want(r.together(
			r.txn(leaving, addOne("waits")), func() error { defer leave(); return r.txn(ctx, addOne("fast"))() },
			r.txn(ctx, addOne("again")), r.txn(ctx, addOne("unknown")),
		), client.ErrUnknownOutcome, nil, nil, client.ErrUnknownOutcome)
		r.saw("txns waits fast again unknown", "TXN again")
		if took := time.Since(began).Round(time.Second); took != 3*time.Second {
			t.Errorf("the calls took %v, want the pause that the node has asked for", took)
		}
	})
}

// The limit of a response applies to each result. One that exceeds it fails alone.
func TestLargeResultsOfMergedTxns(t *testing.T) {
	withTxnRig(t, client.Config{}, func(t *testing.T, r *rig) {
		r.interceptTxns(func(w http.ResponseWriter, _ *http.Request) {
			streamText(w, committedLine(1, strings.Repeat("v", 65<<20)))
			streamText(w, committedLine(0, strings.Repeat("v", 1<<20))+endLine)
		})
		r.want(r.together(r.txn(t.Context(), addOne("a")), r.txn(t.Context(), addOne("b"))), nil, client.ErrUnknownOutcome)
		r.saw("txns a b")
	})
}

func TestNodeWithoutTxnBatchesKeepsItsOtherBatches(t *testing.T) {
	withTxnRig(t, client.Config{MaxAttempts: 1}, func(t *testing.T, r *rig) {
		ctx := t.Context()
		run := func(requests ...string) {
			t.Helper()
			r.want(r.together(r.txn(ctx, addOne("a")), r.txn(ctx, addOne("b")), r.put(ctx, "c"), r.put(ctx, "d")), nil, nil, nil, nil)
			r.saw(slices.Concat(requests, []string{"batch c d"})...)
		}
		refuse := func(err error) {
			r.interceptTxns(func(w http.ResponseWriter, req *http.Request) { clienttest.WriteProblem(w, req, err) })
		}
		refuse(api.ErrOverloaded)
		run("txns a b", "TXN a", "TXN b")
		refuse(api.ErrNotFound)
		run("txns a b", "TXN a", "TXN b")
		run("TXN a", "TXN b")
		r.interceptTxns(nil)
		time.Sleep(time.Minute)
		run("txns a b")
	})
}
