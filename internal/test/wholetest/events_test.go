//go:build unix

package wholetest

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// Time is virtual, and passes only in the network and in fsyncs.
func TestEventsFollowTheirPutsAtOnce(t *testing.T) {
	script(t, func(w *world) {
		var (
			clients  []*client.Client
			watchers []*client.Watcher
		)
		for i, n := range w.nodes {
			c := w.newClient(w.net.Host(clientIP(i+1)), client.Config{Nodes: []string{n.http()}, Direct: true})
			watcher, err := c.Watch(w.t.Context(), "event/")
			w.must(err)
			defer watcher.Close()
			clients, watchers = append(clients, c), append(watchers, watcher)
		}
		var puts, events time.Duration
		for i := range 30 {
			w.pass(100 * time.Millisecond)
			sent := time.Now()
			_, err := clients[i%len(clients)].Put(w.within(patience), fmt.Sprint("event/", i), nil)
			w.must(err)
			put := time.Since(sent)
			for _, watcher := range watchers {
				_, err := watcher.Next(w.within(patience))
				w.must(err)
			}
			event := time.Since(sent)
			if event > 2*put {
				w.fail("put %d took %v, and its last event came after %v", i, put, event)
			}
			puts, events = puts+put, events+event
		}
		t.Logf("the last event of a put takes %.2f times as long as the put", events.Seconds()/puts.Seconds())
	})
}
