package budget

import (
	"context"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

// A body keeps its memory while its request waits for admission, or for the limit of its token. If the bodies of one client could fill a
// pool, all other clients would wait at that one's pace. So a body first takes its bytes from the quota of its client. Quotas lie in
// three quarters of the pool, and each has two thirds of what the others leave of that. So a lone client gets half of the pool, and a new
// one always finds room. As in any pool, a single body may exceed a quota that is nearly free. Three such bodies could fill the
// pool, so each waits for the limit of its token before it takes any memory.

// ErrQuota is the ErrExhausted that is returned when other bodies of the same client fill its quota. If the client has a limit,
// those wait for it, and the error also wraps an *admission.LimitError.
var ErrQuota = fmt.Errorf("%w: by other requests of the same client", ErrExhausted)

func quotaError(ctx context.Context) error {
	if r := traffic.Of(ctx); r != nil && r.Sender.Limit > 0 {
		return fmt.Errorf("%w: %w", ErrQuota, &admission.LimitError{Token: r.Sender.Token, Limit: r.Sender.Limit})
	}
	return ErrQuota
}

// quota is a pool that only counts. It exists while claims use it.
type quota struct {
	Pool
	client admission.Client
	claims int // guarded by the mu of its owner
}

// body is the part of a Claim that counts in a quota.
type body struct {
	Claim
	quota *quota
}

// WaitForBody is WaitWithin for the body or the arguments of the request of ctx, and for their copies. Errors: ErrQuota, ErrExhausted.
func (c *Claim) WaitForBody(ctx context.Context, n int64, timeout time.Duration) error {
	if b := c.bodyFor(ctx, n); b != nil {
		began := time.Now()
		if b.WaitWithin(ctx, c.Bytes()+n-b.Bytes(), timeout) != nil {
			return quotaError(ctx)
		}
		if timeout > 0 { // all waits together may take three quarters of it
			if b.Bytes() > b.Pool.capacity() && b.awaitAllowance(ctx, n, timeout/4*3-time.Since(began)) != nil {
				return quotaError(ctx)
			}
			timeout = max(timeout-time.Since(began)/3*4, 1)
		}
	}
	return c.WaitWithin(ctx, n, timeout)
}

// awaitAllowance waits for the limit of the client, before n of the bytes of b take memory. Meanwhile they keep further bodies of that
// client out of its quota, but do not shrink the quotas of others.
func (b *body) awaitAllowance(ctx context.Context, n int64, patience time.Duration) error {
	b.quota.postpone(n)
	defer b.quota.postpone(-n)
	return traffic.Of(ctx).AwaitAllowance(ctx, patience)
}

func (q *quota) postpone(n int64) {
	q.postponed.Add(n)
	q.owner.quotaBytes.Add(-n)
}

// TakeForBody is Take for the body of the request of ctx. It must not run beside other calls. Errors: ErrQuota, and those of Take.
func (c *Claim) TakeForBody(ctx context.Context, n int64) error {
	if b := c.bodyFor(ctx, n); b != nil {
		if held := b.Bytes(); b.Take(c.Bytes()+n-held) != nil {
			b.Reuse(held)
			return quotaError(ctx)
		}
	}
	return c.Take(n)
}

// PaceBody is Pool.Pace for the transfer of a body. A slow one is also evicted for the other bodies of its client.
func (c *Claim) PaceBody(waits func() bool, evict func()) *Pace {
	t := &Pace{pool: c.Pool, waits: waits, evict: evict}
	if c.body != nil {
		t.quota = c.body.Pool
	}
	return t.start()
}

// bodyFor returns nil if n more bytes need no quota.
func (c *Claim) bodyFor(ctx context.Context, n int64) *body {
	if c.unlimited() || c.Bytes()+n <= Small {
		return nil
	}
	if r := traffic.Of(ctx); c.body == nil && r != nil {
		q := c.Pool.joinQuota(r.Sender.Client())
		c.body = &body{Claim: Claim{Pool: &q.Pool}, quota: q}
	}
	return c.body
}

// shrinkBody gives back what the quota has beyond n bytes.
func (c *Claim) shrinkBody(n int64) {
	b := c.body
	if b == nil {
		return
	}
	b.Set(min(b.Bytes(), n))
	if b.Bytes() <= Small {
		c.body = nil
		c.Pool.leaveQuota(b.quota)
	}
}

func (p *Pool) joinQuota(client admission.Client) *quota {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.quotas[client]
	if q == nil {
		if p.quotas == nil {
			p.quotas = make(map[admission.Client]*quota)
		}
		q = &quota{Pool: Pool{size: p.size / 4 * 3, owner: p}, client: client}
		p.quotas[client] = q
	}
	q.claims++
	return q
}

func (p *Pool) leaveQuota(q *quota) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q.claims--
	if q.claims == 0 {
		delete(p.quotas, q.client)
	}
}
