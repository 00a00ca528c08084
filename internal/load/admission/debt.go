package admission

import (
	"context"
	"time"
)

// AwaitAllowance waits until the limit of a client has paid for the requests that have started. It is for a request that should not keep
// its memory during that wait. It keeps no turn: the request must still Enter. Errors: *LimitError if the wait would exceed patience;
// ErrOverloaded if ctx ends.
func (g *Gate) AwaitAllowance(ctx context.Context, id Client, patience time.Duration) (waited time.Duration, _ error) {
	for {
		debt := g.debtOf(id)
		if debt <= 0 {
			return waited, nil
		}
		pause := max(min(debt, refusalPause, patience-waited), 0) // so a change of the limit takes effect within a second
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return waited, ErrOverloaded
		}
		isHopeless := debt > patience-waited
		waited += pause
		if isHopeless {
			return waited, g.refuseEarly(id)
		}
		if pause == debt { // any debt that is left is from later requests, with which this one should take turns
			return waited, nil
		}
	}
}

// debtOf returns the time until a client has allowance again.
func (g *Gate) debtOf(id Client) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.clients[id]
	if c == nil || c.hasAllowance(g.now()) {
		return 0
	}
	return c.delay(0)
}

func (g *Gate) refuseEarly(id Client) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.clientOf(&id, g.now())
	c.account.limited++
	return &LimitError{Token: id.TokenName, Limit: c.limit}
}
