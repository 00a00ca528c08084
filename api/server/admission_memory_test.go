package server_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/internal/test/tier"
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

// Limited jobs have one caller each. They send transactions of 7 values of 1 MiB, which is within the limits.
func TestFewLimitedJobsLeaveMemoryToOthers(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	for _, jobs := range []int{2, 3} {
		t.Run(fmt.Sprint(jobs, " jobs"), func(t *testing.T) {
			testnet.Virtual(t, func(t *testing.T) { getBesideLimitedJobs(t, jobs, 1) })
		})
	}
}

func TestLimitedJobsWithSeveralCallersLeaveMemoryToOthers(t *testing.T) {
	tier.Search(t)
	tier.NoRace(t)
	testnet.Virtual(t, func(t *testing.T) { getBesideLimitedJobs(t, 5, 3) })
}

func getBesideLimitedJobs(t *testing.T, jobs, callers int) {
	n := startSecuredNodeWith(t, withOperator(), 512<<20)
	shop := n.createToken(0)
	n.ask(shop.Token, "PUT", "/v1/kv/photo", strings.Repeat("x", 300<<10), nil)
	committed := make([]atomic.Int32, jobs)
	for job := range jobs {
		var ops []string
		for i := range 7 {
			ops = append(ops, fmt.Sprintf(`{"op":"put","key":"j%d/%d","value":"%s"}`, job, i, strings.Repeat("x", 1<<20)))
		}
		token, body := n.createToken(1500), `{"then":[`+strings.Join(ops, ",")+`]}`
		defer inLoops(callers, func(int) {
			if status := n.ask(token.Token, "POST", api.PathTxn, body, nil); status >= 400 {
				time.Sleep(time.Second)
			} else {
				committed[job].Add(1)
			}
		})()
		time.Sleep(300 * time.Millisecond)
	}
	failed, slowest := 0, time.Duration(0)
	for range 20 {
		time.Sleep(330 * time.Millisecond)
		began := time.Now()
		if n.ask(shop.Token, "GET", "/v1/kv/photo", "", nil) != http.StatusOK {
			failed++
		}
		slowest = max(slowest, time.Since(began))
	}
	if failed > 0 || slowest > 250*time.Millisecond {
		t.Errorf("%d of 20 gets of 300 KiB by another token have failed, and they took up to %v", failed, slowest)
	}
	for job := range committed { // the limit allows one at once, and one after 6 s
		if got := committed[job].Load(); got != 2 {
			t.Errorf("job %d has committed %d transactions, want 2", job, got)
		}
	}
}
