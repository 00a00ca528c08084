package client_test

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// TestRefusedRestore wants the answer of a node that refuses a restore, not the error of a connection that ends while the body is sent.
func TestRefusedRestore(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node := testnet.Serve(t, asNode(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodPost {
				return
			}
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusUnauthorized)
			_, _ = io.WriteString(w, `{"type":"`+problemTypeBase+`unauthorized","status":401,"code":"unauthorized","detail":"a token is missing"}`)
		}))
		c := newClient(t, client.Config{Nodes: []string{strings.TrimPrefix(node.URL, "http://")}, Direct: true})
		body := &countingReader{}
		if _, err := c.Restore(t.Context(), body); !errors.Is(err, api.ErrUnauthorized) || errors.Is(err, client.ErrUnknownOutcome) {
			t.Error(err)
		}
		if body.read > 0 {
			t.Errorf("%d bytes of the backup were read for a node that refused it", body.read)
		}
	})
}

// countingReader is an endless body.
type countingReader struct{ read int }

func (r *countingReader) Read(p []byte) (int, error) {
	r.read += len(p)
	return len(p), nil
}
