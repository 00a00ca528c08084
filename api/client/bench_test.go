package client_test

import (
	"net/http"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// BenchmarkTransport compares the client's transports. The server runs in the same process, and costs the same with both.
//
// On two cores of an AMD EPYC, a request with 64 callers takes 29 to 34 µs and 31 allocations; with net/http 61 to 73 µs and 90.
func BenchmarkTransport(b *testing.B) {
	testnet.Real(b)
	value := make([]byte, 256)
	server := testnet.Serve(b, asNode(func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["Etag"] = []string{`"17"`}
		_, _ = w.Write(value)
	}))
	const callers = 32 // for each processor
	plain := &http.Transport{MaxIdleConnsPerHost: 1024}
	defer plain.CloseIdleConnections()
	for _, bench := range []struct {
		name string
		hc   *http.Client
	}{{"lean", nil}, {"nethttp", &http.Client{Transport: plain}}} {
		b.Run(bench.name, func(b *testing.B) {
			c, err := client.New(client.Config{Nodes: []string{server.URL}, Direct: true, HTTPClient: bench.hc})
			if err != nil {
				b.Fatal(err)
			}
			defer func() { _ = c.Close() }()
			b.ReportAllocs()
			b.SetParallelism(callers)
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					if _, err := c.Get(b.Context(), "bench/k-00000017"); err != nil {
						b.Error(err)
						return
					}
				}
			})
		})
	}
}

// BenchmarkTransact measures the client's cost of a small transaction. The server costs about the same as in
// BenchmarkTransport.
func BenchmarkTransact(b *testing.B) {
	testnet.Real(b)
	answer := []byte(`{"txn":"0123456789abcdef0123456789abcdef","committed":true,"branch":"then","results":[` +
		`{"key":"benchn/k-00000017","value":"999999999999","version":17},{"key":"benchn/k-00000018","value":"1000000000001","version":18}],` +
		`"protocol":"auto","partitions":[12,48],"attempts":1}`)
	server := testnet.Serve(b, asNode(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(answer) }))
	c, err := client.New(client.Config{Nodes: []string{server.URL}, Direct: true})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	b.ReportAllocs()
	b.SetParallelism(32)
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			_, err := c.Transact(b.Context(), client.NewTxn().Add("benchn/k-00000017", -1, client.AtLeast(0)).Add("benchn/k-00000018", 1))
			if err != nil {
				b.Error(err)
				return
			}
		}
	})
}
