package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

var raiseOptions = client.UpdateAllOptions{Prefix: "r/", ProgressKey: "updates/raise"}

// raise adds 1 to the field n.
func raise(item client.Item) (any, error) {
	var record struct{ N int }
	err := item.JSON(&record)
	return map[string]int{"n": record.N + 1}, err
}

func zeroRecords(count int) func(func(client.Item, error) bool) {
	return func(yield func(client.Item, error) bool) {
		for i := 0; i < count && yield(client.Item{Key: fmt.Sprintf("r/%04d", i), Value: []byte(`{"n":0}`)}, nil); i++ {
		}
	}
}

func nodeWithRecords(t *testing.T, count int) (*clienttest.Node, *client.Client) {
	t.Helper()
	node, c := nodeAndClient(t, client.Config{})
	if _, err := c.Import(t.Context(), zeroRecords(count), client.ImportOptions{}); err != nil {
		t.Fatal(err)
	}
	return node, c
}

// wantRaised requires that all records have the same n.
func wantRaised(t *testing.T, c *client.Client, count, n int) {
	t.Helper()
	if got, want := totalsText(t, c, client.TotalsOptions{Prefix: "r/", GroupBy: []string{"/n:number"}}), fmt.Sprintf("[{[%d] %d []}]", n, count); got != want {
		t.Errorf("the records by n are %s, want %s", got, want)
	}
}

func TestUpdateAllRunsOnce(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeWithRecords(t, 4000)
		var keys []string
		var reports []client.UpdateAllStatus
		opts := raiseOptions
		opts.Progress = func(s client.UpdateAllStatus) { reports = append(reports, s) }
		status, err := c.UpdateAll(t.Context(), opts, func(item client.Item) (any, error) {
			keys = append(keys, item.Key)
			time.Sleep(time.Millisecond)
			return raise(item)
		})
		if status != (client.UpdateAllStatus{Changed: 4000}) || err != nil || len(keys) != 4000 || !slices.IsSorted(keys) {
			t.Errorf("%+v, %v, after %d calls", status, err, len(keys))
		}
		first := reports[0]
		if first.Changed != 100 || first.Left != 3900 || first.TimeLeft.Round(time.Second/10) != 3900*time.Millisecond || reports[len(reports)-1] != status {
			t.Errorf("the progress is %+v", reports)
		}
		status, err = c.UpdateAll(t.Context(), raiseOptions, raise)
		if status != (client.UpdateAllStatus{Earlier: 4000, WasComplete: true}) || err != nil {
			t.Errorf("again: %+v, %v", status, err)
		}
		wantRaised(t, c, 4000, 1)
	})
}

// The run ends at each of its commits in turn, so also within pages that need several.
func TestUpdateAllContinuesAfterAnyCommit(t *testing.T) {
	const count = 720
	for fatal := 1; fatal <= 8; fatal++ {
		testnet.Run(t, fmt.Sprint(fatal), func(t *testing.T) {
			node, all := nodeAndClient(t, client.Config{})
			c := all.WithPrefix("shop/")
			if _, err := c.Import(t.Context(), zeroRecords(count), client.ImportOptions{}); err != nil {
				t.Fatal(err)
			}
			commits := 0
			node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path != api.PathTxn {
					return false
				}
				commits++
				if commits != fatal {
					return false
				}
				node.Answer(httptest.NewRecorder(), r)
				clienttest.WriteProblem(w, r, api.ErrForbidden)
				return true
			})
			if _, err := c.UpdateAll(t.Context(), raiseOptions, raise); !errors.Is(err, client.ErrForbidden) {
				t.Fatal(err)
			}
			status, err := c.UpdateAll(t.Context(), raiseOptions, raise)
			if status.Earlier+status.Changed != count || status.Earlier != min(100*fatal, count) || err != nil {
				t.Errorf("%+v, %v", status, err)
			}
			wantRaised(t, c, count, 1)
		})
	}
}

func TestUpdateAllOutlastsAnOutageAfterALongRun(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeWithRecords(t, 2000)
		var outageEnds time.Time
		commits := 0
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path != api.PathTxn {
				return false
			}
			commits++
			if commits == 18 {
				outageEnds = time.Now().Add(30 * time.Second)
			}
			if time.Now().Before(outageEnds) {
				clienttest.WriteProblem(w, r, api.ErrUnavailable)
				return true
			}
			return false
		})
		_, err := c.UpdateAll(t.Context(), raiseOptions, func(item client.Item) (any, error) {
			time.Sleep(50 * time.Millisecond)
			return raise(item)
		})
		if err != nil || outageEnds.IsZero() {
			t.Error(err, commits)
		}
		wantRaised(t, c, 2000, 1)
	})
}

// The patch makes each record a misfit of the filter. A commit within a long page succeeds, but its response is lost.
func TestUpdateAllDoesNotStopAtItsOwnMisfits(t *testing.T) {
	for _, on := range []api.OnMisfits{api.MisfitsFail, api.MisfitsReport} {
		testnet.Run(t, string(on), func(t *testing.T) {
			var reported, want api.Misfits
			node, c := nodeAndClient(t, client.Config{OnMisfits: reported.Add})
			if _, err := c.Import(t.Context(), zeroRecords(500), client.ImportOptions{}); err != nil {
				t.Fatal(err)
			}
			if on == api.MisfitsReport {
				want = api.Misfits{Count: 1, Key: "r/0200x"}
				mustPut(t, c, want.Key, "text")
				time.Sleep(time.Second) // pages are long only without other clients
			}
			commits := 0
			node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path != api.PathTxn {
					return false
				}
				commits++
				if commits != 2 {
					return false
				}
				node.Answer(httptest.NewRecorder(), r)
				clienttest.WriteProblem(w, r, api.ErrUnknownOutcome)
				return true
			})
			opts := raiseOptions
			opts.Where = []client.Filter{client.In("/n", 0)}
			opts.OnMisfits = on
			status, err := c.UpdateAll(t.Context(), opts, func(client.Item) (any, error) { return map[string]string{"n": "none"}, nil })
			if status.Changed != 500 || err != nil || reported != want {
				t.Errorf("%+v, %v, with %+v", status, err, reported)
			}
		})
	}
}

func TestUpdateAllTellsEntriesFromRecords(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeAndClient(t, client.Config{})
		mustPut(t, c, "r/1234567824702058497", `{"n":0}`)
		if _, err := c.Transact(t.Context(), client.NewTxn().Append("r/{j}", []byte(`{"n":0}`))); err != nil {
			t.Fatal(err)
		}
		opts := raiseOptions
		opts.Where = []client.Filter{client.Exists("/n")} // it leaves out the counter
		var keys []string
		_, err := c.UpdateAll(t.Context(), opts, func(item client.Item) (any, error) {
			keys = append(keys, item.Key)
			return raise(item)
		})
		if fmt.Sprint(keys) != "[r/1234567824702058497]" || err != nil {
			t.Error(keys, err)
		}
	})
}

// Later releases must continue a change of this one.
func TestProgressKeyKeepsItsFormat(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeWithRecords(t, 3)
		opts := raiseOptions
		opts.Where = []client.Filter{client.In("/n", 0, nil), client.Between("/n", 0, 5), client.Absent("/<")}
		opts.Change = "raise"
		const change = `{"update_all":"2f2a5629342b30a17c571f45f2d967f77177b733fa7f06112b257c68f1983057",`
		mustPut(t, c, opts.ProgressKey, change+`"after_b64":"ci8wMDAw","until_b64":"ci8wMDAx","last_b64":"ci8wMDAx","passed":1,"changed":2}`)
		_, err := c.UpdateAll(t.Context(), opts, raise)
		stored, _ := c.Get(t.Context(), opts.ProgressKey)
		if want := change + `"after_b64":"ci8wMDAy","passed":3,"changed":3,"complete":true}`; string(stored.Value) != want || err != nil {
			t.Errorf("%s, %v", stored.Value, err)
		}
	})
}

func TestUpdateAllRefusesOtherProgressKeys(t *testing.T) {
	type options = client.UpdateAllOptions
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeWithRecords(t, 3)
		mustPut(t, c, "data", `{"n":1}`)
		mustPut(t, c, "empty", "")
		if _, err := c.UpdateAll(t.Context(), raiseOptions, raise); err != nil {
			t.Fatal(err)
		}
		for _, tc := range []struct {
			opts options
			want string
		}{
			{options{ProgressKey: "u"}, "Prefix is empty"},
			{options{Prefix: "r/"}, "ProgressKey is empty"},
			{options{Prefix: "r/", ProgressKey: "r/u"}, "within the prefix"},
			{options{Prefix: "r/", ProgressKey: "data"}, "other data"},
			{options{Prefix: "r/", ProgressKey: "empty"}, "other data"},
			{options{Prefix: "r/0", ProgressKey: "updates/raise"}, "another change"},
			{options{Prefix: "r/", ProgressKey: "updates/raise", Change: "x", DryRun: true}, "another change"},
			{options{Prefix: "r/", ProgressKey: "updates/raise", Where: []client.Filter{client.Exists("/n")}}, "another change"},
		} {
			if _, err := c.UpdateAll(t.Context(), tc.opts, raise); !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%+v: %v", tc.opts, err)
			}
		}
		wantRaised(t, c, 3, 1)
	})
}

func TestUpdateAllStopsIfItsProgressIsDeleted(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeWithRecords(t, 150)
		opts := raiseOptions
		opts.Progress = func(client.UpdateAllStatus) { _ = c.Delete(t.Context(), opts.ProgressKey) }
		if _, err := c.UpdateAll(t.Context(), opts, raise); !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), "was deleted") {
			t.Error(err)
		}
		if got := totalsText(t, c, client.TotalsOptions{Prefix: "r/", GroupBy: []string{"/n:number"}}); got != "[{[0] 50 []} {[1] 100 []}]" {
			t.Error(got)
		}
	})
}

func TestUpdateAllHalvesAfterAConflict(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeWithRecords(t, 200)
		node.Requests()
		writes := 0
		_, err := c.UpdateAll(t.Context(), raiseOptions, func(item client.Item) (any, error) {
			if item.Key == "r/0003" && writes < 2 {
				writes++
				mustPut(t, c, item.Key, fmt.Sprintf(`{"n":0,"writes":%d}`, writes))
			}
			return raise(item)
		})
		var limits []string
		for _, r := range node.Requests() {
			if _, limit, ok := strings.Cut(r, "limit="); ok {
				limits = append(limits, strings.Split(limit, "&")[0])
			}
		}
		if item, _ := c.Get(t.Context(), "r/0003"); string(item.Value) != `{"n":1,"writes":2}` || err != nil || fmt.Sprint(limits[:4]) != "[100 50 25 50]" {
			t.Errorf("%s, %v, after pages of %v", item.Value, err, limits)
		}
		wantRaised(t, c, 200, 1)
	})
}

func TestUpdateAllStopsAtMisfitsOrReportsThem(t *testing.T) {
	for name, where := range map[string][]client.Filter{"all": nil, "filtered": {client.Between("/n", 0, nil)}} {
		testnet.Run(t, name, func(t *testing.T) {
			var reported api.Misfits
			_, c := nodeAndClient(t, client.Config{OnMisfits: reported.Add})
			mustPut(t, c, "r/a", `{"n":0}`)
			mustPut(t, c, "r/b", `text`)
			if _, err := c.Transact(t.Context(), client.NewTxn().Append("r/{j}", []byte(`{"n":0}`))); err != nil {
				t.Fatal(err)
			}
			opts := raiseOptions
			opts.Where = where
			_, err := c.UpdateAll(t.Context(), opts, raise)
			if misfits, ok := errors.AsType[*client.MisfitsError](err); !ok || misfits.Key != "r/b" {
				t.Errorf("by default: %v", err)
			}
			opts.OnMisfits = api.MisfitsReport
			status, err := c.UpdateAll(t.Context(), opts, raise)
			if status.Changed != 1 || err != nil || reported != (api.Misfits{Count: 1, Key: "r/b"}) {
				t.Errorf("%+v, %v, with %+v", status, err, reported)
			}
		})
	}
}

func TestResultsOfTheFunctionOfUpdateAll(t *testing.T) {
	const old = `{"lines":[1],"n":0}`
	longest := "r/" + strings.Repeat("k", api.MaxKeyBytes-2)
	for name, tc := range map[string]struct {
		result any
		fails  error
		want   string
		err    error
	}{
		"nil":             {want: old},
		"nil map":         {result: map[string]any(nil), want: old},
		"patch":           {result: map[string]any{"n": nil}, want: `{"lines":[1]}`},
		"replacement":     {result: client.Replacement(`{"n":null}`), want: `{"n":null}`},
		"bad replacement": {result: client.Replacement(`[]`), want: old, err: client.ErrInvalid},
		"no object":       {result: 7, want: old, err: client.ErrInvalid},
		"array":           {result: map[string]any{"lines": map[string]int{"0": 2}}, want: old, err: client.ErrConditionFailed},
		"too large":       {result: map[string]string{"n": strings.Repeat("x", 2<<20)}, want: old, err: client.ErrTooLarge},
		"own error":       {fails: client.ErrUnavailable, want: old, err: client.ErrUnavailable},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			_, c := nodeAndClient(t, client.Config{})
			if _, err := c.Put(t.Context(), longest, []byte(old), client.ContentType("application/x.order"), client.TTL(time.Hour)); err != nil {
				t.Fatal(err)
			}
			calls := 0
			_, err := c.UpdateAll(t.Context(), raiseOptions, func(client.Item) (any, error) {
				calls++
				return tc.result, tc.fails
			})
			item, _ := c.Get(t.Context(), longest)
			if !errors.Is(err, tc.err) || calls != 1 || string(item.Value) != tc.want || item.ContentType != "application/x.order" || item.TTL == 0 {
				t.Errorf("%s as %s for %v, after %d calls: %v", item.Value, item.ContentType, item.TTL, calls, err)
			}
			if failed, ok := errors.AsType[*client.Error](err); ok && failed.Key != longest {
				t.Errorf("the error does not name the record: %v", err)
			}
		})
	}
}

func TestUpdateAllContinuesAfterTheLongestKey(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeWithRecords(t, 99)
		mustPut(t, c, "r/"+strings.Repeat("k", api.MaxKeyBytes-2), `{}`)
		mustPut(t, c, "r/z", `text`)
		for _, want := range []error{client.ErrMisfits, nil} {
			if _, err := c.UpdateAll(t.Context(), raiseOptions, raise); !errors.Is(err, want) {
				t.Error(err)
			}
			mustPut(t, c, "r/z", `{"n":1}`)
		}
		wantRaised(t, c, 101, 1)
	})
}

func TestUpdateAllSplitsLargePatches(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeWithRecords(t, 10)
		large := map[string]any{"n": 1, "text": strings.Repeat("x", 900<<10)}
		if _, err := c.UpdateAll(t.Context(), raiseOptions, func(client.Item) (any, error) { return large, nil }); err != nil {
			t.Error(err)
		}
		wantRaised(t, c, 10, 1)
	})
}

func TestReadsOfBulkWorkRestBesideOtherClients(t *testing.T) {
	for name, job := range map[string]func(*testing.T, *client.Client) error{
		"dry run": func(t *testing.T, c *client.Client) error {
			return errorOf(c.UpdateAll(t.Context(), client.UpdateAllOptions{Prefix: "r/", ProgressKey: "u", DryRun: true}, raise))
		},
		"delete": func(t *testing.T, c *client.Client) error { return errorOf(c.DeletePrefix(t.Context(), "r/")) },
	} {
		testnet.Run(t, name, func(t *testing.T) {
			node, c := nodeWithRecords(t, 2500)
			var starts []time.Time
			node.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path == api.PathKV {
					node.Answer(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "http://localhost/v1/kv/other", nil))
					starts = append(starts, time.Now())
					time.Sleep(200 * time.Millisecond)
				}
				return false
			})
			if err := job(t, c); err != nil || starts[2].Sub(starts[0]).Round(time.Second/10) != 2*time.Second {
				t.Errorf("%v, with pages at %v", err, starts)
			}
		})
	}
}

// In virtual time each commit takes 200 ms. So beside another client one begins every second, and otherwise none waits.
func TestBulkWorkRestsOnlyBesideOtherClients(t *testing.T) {
	const commit = 200 * time.Millisecond
	jobs := map[string]func(*testing.T, *client.Client) error{
		"update": func(t *testing.T, c *client.Client) error {
			return errorOf(c.UpdateAll(t.Context(), raiseOptions, raise))
		},
		"import": func(t *testing.T, c *client.Client) error {
			return errorOf(c.Import(t.Context(), zeroRecords(3000), client.ImportOptions{}))
		},
		"delete": func(t *testing.T, c *client.Client) error { return errorOf(c.DeletePrefix(t.Context(), "r/")) },
	}
	for name, job := range jobs {
		for _, shared := range []bool{false, true} {
			testnet.Run(t, fmt.Sprint(name, shared), func(t *testing.T) {
				node, c := nodeWithRecords(t, 3000)
				var mu sync.Mutex
				var starts []time.Time
				node.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
					if r.URL.Path != api.PathTxn {
						return false
					}
					if shared {
						node.Answer(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "http://localhost/v1/kv/other", nil))
					}
					mu.Lock()
					starts = append(starts, time.Now())
					mu.Unlock()
					time.Sleep(commit)
					return false
				})
				if err := job(t, c); err != nil || len(starts) < 20 {
					t.Fatal(len(starts), err)
				}
				for i := 9; i < len(starts); i++ { // the first eight may leave before any response
					if gap := starts[i].Sub(starts[i-1]).Round(commit / 10); shared && gap != 5*commit || !shared && gap > commit {
						t.Fatalf("commit %d began %v after the last one", i, gap)
					}
				}
			})
		}
	}
}
