package budget_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

func requestOf(t *testing.T, token string) *traffic.Request {
	return &traffic.Request{Context: t.Context(), Sender: traffic.Sender{Token: token, TokenID: token}}
}

// takeBodies takes bodies of 1 MiB until the quota of ctx is full.
func takeBodies(ctx context.Context, t *testing.T, p *budget.Pool) (claims []*budget.Claim) {
	for {
		c := &budget.Claim{Pool: p}
		err := c.TakeForBody(ctx, mib)
		if err == nil {
			claims = append(claims, c)
			continue
		}
		if !errors.Is(err, budget.ErrQuota) {
			t.Errorf("after %d bodies: %v", len(claims), err)
		}
		c.Release()
		return claims
	}
}

func releaseAll(claims []*budget.Claim) {
	for _, c := range claims {
		c.Release()
	}
}

// Quotas lie in 36 of the pool's 48 MiB. An eighth of each is its reserve.
func TestQuotaIsTwoThirdsOfWhatOthersLeave(t *testing.T) {
	p := budget.NewPool(48 * mib)
	for range 2 { // the quotas of the first round must be gone
		var all []*budget.Claim
		for client, want := range []int{21, 8, 4, 1, 1, 1, 1} {
			claims := takeBodies(requestOf(t, fmt.Sprint(client)), t, p)
			if len(claims) != want {
				t.Errorf("client %d has got %d MiB, want %d", client, len(claims), want)
			}
			all = append(all, claims...)
		}
		releaseAll(all)
		if p.Used() != 0 {
			t.Fatalf("%d bytes are left", p.Used())
		}
	}
}

func TestBodyWaitsOnlyForItsOwnClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, uploader := budget.NewPool(48*mib), requestOf(t, "uploader")
		held := takeBodies(uploader, t, p)
		defer releaseAll(held)
		waiter, other := &budget.Claim{Pool: p}, &budget.Claim{Pool: p}
		defer waiter.Release()
		defer other.Release()
		served := make(chan error, 1)
		go func() { served <- waiter.WaitForBody(uploader, mib, time.Minute) }()
		synctest.Wait()
		if err := other.WaitForBody(requestOf(t, "shop"), mib, time.Minute); err != nil || len(served) > 0 {
			t.Fatalf("another client gets %v, and %d waiters were served", err, len(served))
		}
		other.Release()
		held[0].Release()
		if err := <-served; err != nil {
			t.Errorf("after one of its bodies has ended: %v", err)
		}
	})
}

// Each job has used its limit for the next 5 s, and sends a body that exceeds its quota.
func TestBodiesThatWaitForALimitLeaveQuotasToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, board := budget.NewPool(48*mib), traffic.NewBoard()
		board.Gate = admission.New(func() admission.Capacity { return admission.Capacity{Cores: 2} })
		var jobs sync.WaitGroup
		for job := range 2 {
			r := requestOf(t, fmt.Sprint("job", job))
			r.Board = board
			board.Gate.SetLimit(r.Sender.Client(), 1000)
			share, _, err := board.Gate.Enter(r, &admission.Request{Client: r.Sender.Client(), Work: 6000, Timeout: time.Minute})
			if err != nil {
				t.Fatal(err)
			}
			share.End(6000)
			jobs.Go(func() {
				c := &budget.Claim{Pool: p}
				defer c.Release()
				if err := c.WaitForBody(r, 30*mib, time.Minute); err != nil {
					t.Errorf("job %d: %v", job, err)
				}
			})
			synctest.Wait()
		}
		wantWholeQuota := func(when string) {
			claims := takeBodies(requestOf(t, "shop"), t, p)
			defer releaseAll(claims)
			if len(claims) != 21 {
				t.Errorf("%s, another client gets %d MiB, want 21", when, len(claims))
			}
		}
		wantWholeQuota("while the jobs wait")
		jobs.Wait()
		wantWholeQuota("after the jobs")
	})
}
