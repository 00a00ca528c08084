//go:build unix

package wholetest

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
)

// A node without a healthy peer has lost one record below a/. The index of orders/ has no damaged record, so it is built even if indexes
// that cover the lost record are pending too.
func TestDamagedRecordBlocksNoIndexOfAnotherPrefix(t *testing.T) {
	for _, damaged := range [][]string{nil, {"a/"}, {"a", "a/"}} {
		t.Run(fmt.Sprintf("beside indexes of %q", damaged), func(t *testing.T) {
			playScript(t, indexShape(1, 1, 1), func(w *world) {
				n, value := w.nodes[0], bytes.Repeat([]byte("only copy "), 1000)
				w.must(errorOf(n.admin.Put(w.within(patience), "a/1", value)))
				for i := range 200 { // so that the damaged block has no record of orders/
					w.must(errorOf(n.admin.Put(w.within(patience), fmt.Sprint("filler/", i), bytes.Repeat([]byte{byte(i)}, 100))))
				}
				w.must(errorOf(n.admin.Put(w.within(patience), "orders/1", []byte(`{"rank":1}`))))
				w.pass(3 * time.Second)
				w.stopNodes(n)
				w.overwriteInTables(n, value[:20])
				w.start(n)
				w.pass(10 * time.Second)
				n.admin = w.newAdmin(n)
				w.must(errorOf(n.admin.Get(w.within(patience), "orders/1")))

				s := &indexScene{world: w, plain: []*plainClient{w.newPlainClient(1, n)}}
				create := func(name, prefix string) {
					x := byRank(prefix)
					x.Name = name
					w.must(s.call(w.within(bound), n, http.MethodPut, api.PathIndexes+"/"+name, x, new(api.Index)))
				}
				for i, prefix := range damaged {
					create(fmt.Sprint("damaged", i), prefix)
				}
				create("orders", "orders/")
				w.pass(time.Minute)
				if items, _, err := s.page(w.within(patience), n, "orders", api.IndexQuery{}); err != nil || len(items) != 1 {
					t.Errorf("after a minute the index of orders/ has %d records: %v", len(items), err)
				}
				for i, prefix := range damaged {
					if _, _, err := s.page(w.within(patience), n, fmt.Sprint("damaged", i), api.IndexQuery{}); err == nil {
						t.Errorf("the index of %s answers without its lost record", prefix)
					}
				}
			})
		})
	}
}
