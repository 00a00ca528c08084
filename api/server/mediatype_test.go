package server_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// TestOneRuleForMediaTypes shows that a transaction takes the same media types as a PUT, and that a stream has them unchanged.
func TestOneRuleForMediaTypes(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s, addr := serveNode(t, cluster.Config{})
		longest := strings.Repeat("t", api.MaxContentTypeBytes)
		for _, sent := range []string{
			`application/pdf; name="Grüße.pdf"`, "a/b; name=Gr\xfc\xdfe", "a/b;\tc=d", "a\x7fb", "a\x01b", longest, longest + "t",
		} {
			conn := dial(t, addr)
			_, _ = fmt.Fprintf(conn, "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\nContent-Type: %s\r\nContent-Encoding: gzip\r\n\r\n", sent)
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.Copy(io.Discard, resp.Body)
			_, _ = resp.Body.Close(), conn.Close()

			stored := sent + `; ringkv-content-encoding="gzip"`
			txn := api.Txn{Then: []api.TxnOp{{Kind: api.OpPut, Key: []byte("k"), Value: []byte{}, ContentType: stored}}}
			_, err = api.DecodeTxn(txn.AppendJSON(nil), 0)
			if (err == nil) != (resp.StatusCode < 300) {
				t.Errorf("%q: a PUT gets %d, and a transaction %v", sent, resp.StatusCode, err)
			}
			if err != nil {
				continue
			}
			line, _, _ := strings.Cut(do(t, s, call{method: "GET", target: "/v1/kv", header: []string{"Accept: " + api.TypeNDJSON}}).Body.String(), "\n")
			if l, err := api.DecodeExport([]byte(line)); err != nil || l.Item.ContentType != stored {
				t.Errorf("%q is exported as %s: %v", sent, line, err)
			}
		}
	})
}
