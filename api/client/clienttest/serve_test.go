package clienttest_test

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
)

// TestHandlerInABubble shows that a handler leaves no goroutine behind, waits in virtual time, and streams to any ResponseWriter.
func TestHandlerInABubble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := clienttest.NewHandler("n1:1")
		send := func(ctx context.Context, method, target, body string) *httptest.ResponseRecorder {
			w := httptest.NewRecorder()
			node.ServeHTTP(w, httptest.NewRequestWithContext(ctx, method, target, strings.NewReader(body)))
			return w
		}
		watching, stop := context.WithCancel(t.Context())
		stream := make(chan string)
		go func() { stream <- send(watching, http.MethodGet, api.PathWatch, "").Body.String() }()
		synctest.Wait()
		send(t.Context(), http.MethodPost, api.PathTxn, `{"then":[{"op":"add","key":"n","by":7}]}`)
		send(t.Context(), http.MethodPost, api.PathLocks+"/m", `{"owner":"a"}`)
		began := time.Now()
		refused := send(t.Context(), http.MethodPost, api.PathLocks+"/m", `{"owner":"b","wait":"5m"}`)
		if waited := time.Since(began); refused.Code != http.StatusLocked || waited != 5*time.Minute {
			t.Errorf("after %v: %d %s", waited, refused.Code, refused.Body)
		}
		stop()
		if events := <-stream; !strings.Contains(events, `{"key":"n","value":"7","version":1,"txn":"fake-1"}`) {
			t.Errorf("the watch got %q", events)
		}
	})
}

func TestLargestValuesReachWatchers(t *testing.T) {
	_, c := start(t)
	w, err := c.Watch(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	value, txn := bytes.Repeat([]byte("v"), api.DefaultMaxValueBytes), client.NewTxn()
	keys := strings.Fields("a b c d e f g") // as many as a transaction may have
	for _, key := range keys {
		txn.Put(key, value)
	}
	if _, err := c.Transact(t.Context(), txn); err != nil {
		t.Fatal(err)
	}
	for _, key := range keys {
		if e, err := w.Next(t.Context()); err != nil || e.Key != key || !bytes.Equal(e.Value, value) {
			t.Fatalf("want %s, got %s with %d bytes: %v", key, e.Key, len(e.Value), err)
		}
	}
}

func TestTokensAreCreatedAndForgotten(t *testing.T) {
	_, c := start(t)
	token, err := c.CreateToken(t.Context(), api.TokenRequest{Name: "app", Monitor: true})
	if err != nil || token.Token == "" || !token.Monitor {
		t.Errorf("created %+v: %v", token, err)
	}
	if tokens, err := c.Tokens(t.Context()); err != nil || len(tokens) != 0 {
		t.Errorf("listed %+v: %v", tokens, err)
	}
}

func TestTokensCanBeLimited(t *testing.T) {
	w := httptest.NewRecorder()
	r := httptest.NewRequest(http.MethodPut, api.PathTokens+"/7/"+api.TokenLimitPath, strings.NewReader(`{"max_work":5}`))
	clienttest.NewHandler("n1.test:8080").ServeHTTP(w, r)
	if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"max_work":5`) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
