package keycmd

import (
	"bytes"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// The node behaves like one of 0.9.0: it lists no groups, knows no managed transactions, and protects no key. An append, which does not
// mark the counter there, comes between the command's read and its write.
func TestAdoptBeforeTheUpgradeLosesNoAppend(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		const key = "ledger/{1}"
		handler := clienttest.NewHandler("127.0.0.1:1")
		cfg := client.Config{HTTPClient: &http.Client{Transport: testnet.Transport(t)}}
		direct := cfg
		direct.Nodes, direct.Direct = []string{testnet.Serve(t, handler).Listener.Addr().String()}, true
		c, err := client.New(direct)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		appendAs := func(number int64) {
			entry := client.EntryKey(key, number)
			if _, err := c.Transact(t.Context(), client.NewTxn().Add(key, 1).Put(entry, nil)); err != nil {
				t.Error(err)
			}
		}
		appendAs(1)

		var raced atomic.Bool
		old := testnet.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			switch {
			case r.URL.Path == api.PathGroups:
				clienttest.WriteProblem(w, r, api.ErrMethod)
				return
			case bytes.Contains(body, []byte(`"managed"`)):
				clienttest.WriteProblem(w, r, api.ErrInvalid)
				return
			case r.URL.Path == api.PathTxn:
				if !raced.Swap(true) {
					appendAs(2)
				}
				body = append([]byte(`{"managed":true,`), body[1:]...)
			}
			r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
			handler.ServeHTTP(w, r)
		}))
		cmd := (&app{App: &cli.App{Stdout: io.Discard, Stderr: io.Discard, Timeouts: cfg}}).journalAdoptCommand()
		cmd.SetArgs([]string{"--prefix", "ledger/", "--node", old.Listener.Addr().String()})
		if err := cmd.ExecuteContext(t.Context()); err != nil {
			t.Fatal(err)
		}
		if counter, err := c.Get(t.Context(), key); string(counter.Value) != "2" || counter.ContentType != keyformat.AdoptedID.CounterType() {
			t.Errorf("the counter is %+v, %v", counter, err)
		}
	})
}
