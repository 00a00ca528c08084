//go:build unix

package wholetest

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// A watcher that does not read must not delay the stop of its node.
func TestStalledWatcherDoesNotDelayStop(t *testing.T) {
	script(t, func(w *world) {
		n := w.nodes[0]
		conn, err := w.desk.Dial(w.within(patience), n.http())
		w.must(err)
		defer conn.Close()
		_, err = fmt.Fprintf(conn, "GET /v1/watch?prefix=doc/ HTTP/1.1\r\nHost: %s\r\n\r\n", n.http())
		w.must(err)
		w.pass(time.Second)
		for range 40 {
			_, err := n.admin.Put(w.within(patience), "doc/1", []byte(strings.Repeat("x", 16<<10)))
			w.must(err)
		}
		began := w.now()
		n.process.stop()
		<-n.process.ended
		n.process = nil
		if took := w.now() - began; took > 5*time.Second {
			w.fail("the stop took %v", took)
		}
	})
}
