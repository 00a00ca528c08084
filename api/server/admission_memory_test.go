package server_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/internal/tier"
)

// uploadWithALimit has callers of a new token with a limit put values of so many bytes, until stop is called.
func (n securedNode) uploadWithALimit(limit, callers, bytes int) (stop func()) {
	token, value := n.createToken(limit), strings.Repeat("x", bytes)
	return inLoops(callers, func(i int) {
		if n.ask(token.Token, "PUT", fmt.Sprint("/v1/kv/upload/", i), value, nil) >= 400 {
			time.Sleep(time.Second)
		}
	})
}

// slowZeros yields 320 KiB a second.
type slowZeros struct{}

func (slowZeros) Read(b []byte) (int, error) {
	time.Sleep(50 * time.Millisecond)
	n := min(len(b), 16<<10)
	clear(b[:n])
	return n, nil
}

// The limited token always has bodies that wait for its quota, but the pool has room.
func TestLimitedUploadsCutOffNoSlowClient(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startSecuredNodeWith(t, withOperator(), 512<<20)
		url, shop := "http://"+listen(t, n.s)+"/v1/kv/photo", n.createToken(0)
		defer n.uploadWithALimit(1500, 20, 1<<20)()
		time.Sleep(3 * time.Second)
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodPut, url, io.LimitReader(slowZeros{}, 1<<20))
		r.ContentLength = 1 << 20
		r.Header.Set("Authorization", "Bearer "+shop.Token)
		resp, err := testnet.Transport(t).RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if body, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusCreated {
			t.Errorf("another token's upload: %d %s", resp.StatusCode, body)
		}
	})
}

// Five limited tokens have one upload of 16 KiB waiting each. Another token's batches need a third of the pool.
func TestSmallBodiesLeaveOthersTheirQuota(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startSecuredNodeWith(t, withOperator(), 512<<20)
		shop := n.createToken(0)
		for range 5 {
			defer n.uploadWithALimit(10, 1, 16<<10)()
		}
		time.Sleep(1500 * time.Millisecond)
		var all sync.WaitGroup
		defer all.Wait()
		for batch := range 4 {
			var txns []string
			for i := range 200 {
				txns = append(txns, fmt.Sprintf(`{"txn":{"then":[{"op":"add","key":"a%d-%d","by":1}]}}`, batch, i))
			}
			all.Go(func() {
				if got := n.ask(shop.Token, "POST", api.PathTxnBatch, `{"txns":[`+strings.Join(txns, ",")+`]}`, nil); got != http.StatusOK {
					t.Errorf("another token's batch gets %d", got)
				}
			})
		}
	})
}

func TestSeveralLimitedUploadersLeaveMemoryToOthers(t *testing.T) {
	tier.Long(t)
	testnet.Virtual(t, func(t *testing.T) {
		n := startSecuredNodeWith(t, withOperator(), 512<<20)
		shop := n.createToken(0)
		n.ask(shop.Token, "PUT", "/v1/kv/photo", strings.Repeat("x", 300<<10), nil)
		for range 8 {
			defer n.uploadWithALimit(1500, 16, 1<<20)()
			time.Sleep(100 * time.Millisecond)
		}
		for range 8 {
			began := time.Now()
			got := n.ask(shop.Token, "GET", "/v1/kv/photo", "", nil)
			if took := time.Since(began); got != http.StatusOK || took > 250*time.Millisecond {
				t.Errorf("another token's get of 300 KiB: status %d after %v", got, took)
			}
			time.Sleep(130 * time.Millisecond)
		}
	})
}
