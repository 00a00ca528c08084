package server_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
)

// benchNode measures writes through a whole node, from its handler to its disk. Each of many clients has 100 keys of its own. They share
// the syncs of the log, so cpu-ns/op says more than the time.
func benchNode(b *testing.B, request func(key string) *http.Request) {
	n, err := wholenode.Start(cluster.Config{
		Name: "n1", DataDir: b.TempDir(), HTTP: "127.0.0.1:1", Peer: "127.0.0.1:0", Gossip: "127.0.0.1:0", Partitions: 4,
	})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = n.Close() })
	s := nodeServer(b, server.Config{}, n.Node, n.Txns)
	send := func(key string) bool {
		w := &stubWriter{header: make(http.Header)}
		s.ServeHTTP(w, request(key))
		return w.status == http.StatusOK || w.status == http.StatusCreated
	}
	for deadline := time.Now().Add(time.Minute); !send("{first}"); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			b.Fatal("the node takes no writes")
		}
	}
	var clients atomic.Int64
	b.SetParallelism(32)
	b.ReportAllocs()
	cpu := process.OwnCPU()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for client, i := clients.Add(1), 0; pb.Next(); i++ {
			if !send(fmt.Sprintf("ledger/{%d-%d}", client, i%100)) {
				b.Error("a write has failed")
				return
			}
		}
	})
	b.ReportMetric(float64(process.OwnCPU()-cpu)/float64(b.N), "cpu-ns/op")
}

func BenchmarkNodePut(b *testing.B) {
	value := sized(256)
	benchNode(b, func(key string) *http.Request {
		r := httptest.NewRequest(http.MethodPut, api.PathKV+"/"+key, strings.NewReader(value))
		r.Header.Set(api.HeaderContentType, api.TypeJSON)
		return r
	})
}

func BenchmarkNodeAppend(b *testing.B) {
	value := sized(256)
	benchNode(b, func(key string) *http.Request {
		return httptest.NewRequest(http.MethodPost, api.PathTxn, strings.NewReader(`{"then":[{"op":"append","key":"`+key+`","json":`+value+`}]}`))
	})
}
