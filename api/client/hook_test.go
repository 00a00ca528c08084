package client_test

import (
	"context"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"net/http"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

const someTraceParent = "00-5c1e0a7d93b24f68a1d7c0e4b8f2936a-7d3f19c2e5a8b604-01"

// callLog is a hook that keeps the calls that have ended.
type callLog struct {
	mu    sync.Mutex
	open  int
	ended []client.Call
}

func (l *callLog) hook(ctx context.Context, call *client.Call) (context.Context, func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open++
	call.TraceParent = someTraceParent
	return ctx, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.open--
		l.ended = append(l.ended, *call)
	}
}

// take returns the calls since the last take, and how many have not ended.
func (l *callLog) take() (ended []client.Call, open int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ended, l.ended = l.ended, nil
	return ended, l.open
}

// methodsWithContext returns "Type.Method" for each exported method in the package's source whose first parameter is a context.
func methodsWithContext(t *testing.T) (methods []string) {
	files, _ := filepath.Glob("*.go")
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || f.Recv == nil || !f.Name.IsExported() || f.Type.Params.NumFields() == 0 {
				continue
			}
			receiver := strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*")
			if ast.IsExported(receiver) && types.ExprString(f.Type.Params.List[0].Type) == "context.Context" {
				methods = append(methods, receiver+"."+f.Name.Name)
			}
		}
	}
	return methods
}

// argument returns a value of a type. With plausible it gets past the checks of most methods; otherwise most of them refuse it.
func argument(typ reflect.Type, plausible bool) reflect.Value {
	if typ.Kind() == reflect.Func {
		return reflect.MakeFunc(typ, func([]reflect.Value) (results []reflect.Value) {
			for out := range typ.Outs() {
				results = append(results, argument(out, plausible))
			}
			return results
		})
	}
	samples := []any{strings.NewReader(""), io.Discard, client.NewTxn()}
	if plausible {
		samples = []any{
			strings.NewReader(""), io.Discard, client.NewTxn().Put("{k}", nil), "{k}", []string{"{k}", "b"}, []byte("1"), 5, time.Minute,
			[]client.KeyValue{{Key: "a"}, {Key: "b"}}, client.Range{Prefix: "{k}"},
		}
	}
	for _, sample := range samples {
		if v := reflect.ValueOf(sample); v.Type().AssignableTo(typ) && typ != reflect.TypeFor[error]() {
			return v
		}
	}
	return reflect.Zero(typ)
}

// invoke calls a method, loops over its result if that is an iterator, and returns its error.
func invoke(ctx context.Context, method reflect.Value, plausible bool) (err error) {
	typ, args := method.Type(), []reflect.Value{reflect.ValueOf(ctx)}
	for i := 1; i < typ.NumIn(); i++ {
		if !typ.IsVariadic() || i < typ.NumIn()-1 {
			args = append(args, argument(typ.In(i), plausible))
		}
	}
	for _, result := range method.Call(args) {
		if result.Type().CanSeq2() && result.Kind() == reflect.Func {
			for _, last := range result.Seq2() {
				err, _ = last.Interface().(error)
			}
		} else if failed, ok := result.Interface().(error); ok {
			err = failed
		} else if stream, ok := result.Interface().(io.Closer); ok {
			_ = stream.Close()
		} else if w, ok := result.Interface().(*client.Watcher); ok && w != nil {
			w.Close()
		}
	}
	return err
}

// withReceiver calls use with a value of the named type.
func withReceiver(t *testing.T, c *client.Client, name string, use func(any)) {
	var (
		receiver any
		err      error
	)
	switch name {
	case "Client":
		receiver = c
	case "Lock":
		receiver, err = c.Lock(t.Context(), "held")
	case "Ephemeral":
		receiver, err = c.PutEphemeral(t.Context(), "alive", nil, time.Minute)
	case "Mirror":
		receiver, err = c.Mirror(t.Context(), "")
	case "Tx":
		_ = c.Txn(t.Context(), func(tx *client.Tx) error {
			use(tx)
			return nil
		})
		return
	default:
		t.Fatalf("add the type %s to withReceiver", name)
	}
	if err != nil {
		t.Fatal(err)
	}
	use(receiver)
}

// The methods come from the source, so a new one that lacks Client.observe fails here.
func TestEveryMethodReachesTheHookOnce(t *testing.T) {
	methods := methodsWithContext(t)
	if !slices.Contains(methods, "Client.Get") || !slices.Contains(methods, "Tx.List") {
		t.Fatalf("found only %v", methods)
	}
	for _, name := range methods {
		if name == "Watcher.Next" { // it waits for an event, which is no request
			continue
		}
		if name == "Client.Consume" || name == "Client.Journals" { // each transaction or page is a call: see TestHookSeesEachTransactionOfAGroup
			continue
		}
		typeName, method, _ := strings.Cut(name, ".")
		for _, plausible := range []bool{true, false} {
			testnet.Run(t, name, func(t *testing.T) {
				var log callLog
				c := newClient(t, client.Config{Nodes: newCluster(t, 1).Addrs(), Hook: log.hook})
				if _, err := c.Put(t.Context(), "{k}1", []byte("1")); err != nil {
					t.Fatal(err)
				}
				withReceiver(t, c, typeName, func(receiver any) {
					ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
					defer cancel()
					_, openBefore := log.take()
					err := invoke(ctx, reflect.ValueOf(receiver).MethodByName(method), plausible)
					time.Sleep(time.Minute) // for renewals and other background work
					calls, open := log.take()
					if name == "Client.Follow" && plausible { // each read is a call: see TestHookSeesNeitherLoopsNorWaits
						calls, err = calls[:1], nil
					}
					if len(calls) != 1 || open != openBefore || calls[0].Err != err || calls[0].Op == "" {
						t.Errorf("it returned %v. The hook got %+v, and %d calls that have not ended", err, calls, open-openBefore)
					}
				})
			})
		}
	}
}

func TestHookLearnsAttemptsAndOutcome(t *testing.T) {
	transports(t, func(t *testing.T, hc *http.Client) {
		var (
			log      callLog
			refusals atomic.Int32
			outcome  atomic.Value
		)
		cluster := newCluster(t, 1)
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == api.PathHealth {
				return false
			}
			if r.Header.Get("traceparent") != someTraceParent || r.Header.Get("Ringkv-Client") != "checkout" {
				t.Errorf("%s %s has the header %v", r.Method, r.URL, r.Header)
			}
			if refusals.Add(-1) < 0 {
				return false
			}
			w.Header().Set(api.HeaderCluster, "c0ffee")
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, `{"type":"`+problemTypeBase+`unavailable","code":"unavailable","retryable":true,"outcome":"`+outcome.Load().(string)+`"}`)
			return true
		})
		c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true, HTTPClient: hc, Hook: log.hook, Name: "checkout"})
		ctx := t.Context()
		refuse := func(n int32, as api.Outcome) {
			outcome.Store(string(as))
			refusals.Store(n)
		}
		want := func(op, key string, attempts int, outcome api.Outcome, err error) {
			t.Helper()
			calls, _ := log.take()
			got := calls[len(calls)-1]
			if got.Op != op || got.Key != key || got.Attempts != attempts || got.Outcome != outcome || !errors.Is(got.Err, err) ||
				got.Node != cluster.Addrs()[0] {
				t.Errorf("got %+v, want %s %q with %d attempts, outcome %q and error %v", got, op, key, attempts, outcome, err)
			}
		}

		_, _ = c.Get(ctx, "k")
		want("get", "k", 1, "", client.ErrNotFound)
		refuse(2, api.Aborted)
		_, _ = c.Put(ctx, "k", nil)
		want("put", "k", 3, api.Committed, nil)
		_, _ = c.Put(ctx, "k", nil, client.IfAbsent())
		want("put", "k", 1, api.Aborted, client.ErrConditionFailed)
		refuse(1, api.Unknown)
		_ = c.Delete(ctx, "k")
		want("delete", "k", 1, api.Unknown, client.ErrUnknownOutcome)
		_, _ = c.GetMany(ctx, []string{"a", "b", "c"})
		want("get many", "", 1, "", nil)
		_, _ = c.Export(ctx, io.Discard, client.ExportOptions{Prefix: "k"})
		want("export", "k", 1, "", nil)
		w, _ := c.Watch(ctx, "k")
		w.Close()
		want("watch", "k", 1, "", nil)
		for range c.List(ctx, client.ListOptions{}) {
			break
		}
		want("list", "", 1, "", nil)

		runs := 0
		_ = c.Update(ctx, "k", func([]byte) ([]byte, error) {
			if runs++; runs == 1 {
				_, _ = c.Put(ctx, "k", nil)
				want("put", "k", 1, api.Committed, nil) // the program's function makes calls of its own
			}
			return []byte("new"), nil
		})
		want("update", "k", 2, api.Committed, nil)
	})
}

func TestHookSeesNeitherLoopsNorWaits(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		var log callLog
		j := newJournal(t, 1)
		j.putEntries(1, 1010)
		j.transact(client.NewTxn().Put(j.key, []byte("1010")))
		c := newClient(t, client.Config{Nodes: j.cluster.Addrs(), Hook: log.hook})
		loop := func(op, key string, want int, elements any) {
			t.Helper()
			var all []client.Call
			for range reflect.ValueOf(elements).Seq2() {
				calls, open := log.take()
				all = append(all, calls...)
				if open != 0 {
					t.Fatalf("%s: a call lasts during the loop", op)
				}
			}
			if len(all) != want || slices.ContainsFunc(all, func(c client.Call) bool { return c.Op != op || c.Key != key || c.Err != nil }) {
				t.Errorf("%s: want %d calls without errors, got %+v", op, want, all)
			}
		}
		loop("list", "log/", 3, c.List(t.Context(), client.ListOptions{Prefix: "log/"}))
		loop("list", "log/", 2, c.List(t.Context(), client.ListOptions{Prefix: "log/", Snapshot: true})) // a page, and then a stream
		loop("entries", j.key, 2, c.Entries(t.Context(), j.key, client.JournalStart()))
		ctx, cancel := context.WithTimeout(t.Context(), 12*time.Second)
		defer cancel()
		loop("follow", j.key, 4, c.Follow(ctx, j.key, client.JournalPosition{Number: 1010})) // the start, the watch, and two polls
	})
}

func TestHookLearnsOfAPanic(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		var log callLog
		c := newClient(t, client.Config{Nodes: newCluster(t, 1).Addrs(), Hook: log.hook})
		defer func() {
			reason := recover()
			if calls, open := log.take(); reason != "broken" || open != 0 || len(calls) != 1 || calls[0].Err == nil {
				t.Errorf("after the panic %v the hook got %+v", reason, calls)
			}
		}()
		_ = c.Txn(t.Context(), func(*client.Tx) error { panic("broken") })
	})
}

func TestHookCannotBreakTheHeader(t *testing.T) {
	transports(t, func(t *testing.T, hc *http.Client) {
		cluster := newCluster(t, 1)
		cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if r.Header.Get("traceparent")+r.Header.Get("X") != "" {
				t.Errorf("the header is %v", r.Header)
			}
			return false
		})
		hook := func(ctx context.Context, call *client.Call) (context.Context, func()) {
			call.TraceParent = "a\r\nX: b"
			return ctx, nil
		}
		if _, err := newClient(t, client.Config{Nodes: cluster.Addrs(), HTTPClient: hc, Hook: hook}).Put(t.Context(), "k", nil); err != nil {
			t.Error(err)
		}
	})
}

func TestInvalidNameIsRefused(t *testing.T) {
	for _, name := range []string{"two words", "a\r\nX: b", "grün", strings.Repeat("x", 65)} {
		if _, err := client.New(client.Config{Nodes: []string{"127.0.0.1:1"}, Name: name}); err == nil || !strings.Contains(err.Error(), "Name") {
			t.Errorf("%q: %v", name, err)
		}
	}
}
