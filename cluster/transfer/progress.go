package transfer

import (
	"context"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

// Copy is a snapshot that this node receives.
type Copy struct {
	Partition ring.PartitionID `json:"p"`
	Bytes     int64            `json:"bytes"` // received so far
	Millis    int64            `json:"ms"`    // since the first byte was requested
}

// progress knows the snapshots that are being received, and limits the pace of all of them together.
type progress struct {
	rate int64 // bytes a second; 0: no limit

	mu      sync.Mutex // guards what follows
	running map[*running]struct{}
	total   uint64    // bytes received since the start
	free    time.Time // when all that was received so far may have been received at this rate
}

type running struct {
	group ring.PartitionID
	bytes int64 // guarded by progress.mu
	begun time.Time
}

func (p *progress) begin(group ring.PartitionID) *running {
	r := &running{group: group, begun: time.Now()}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running == nil {
		p.running = make(map[*running]struct{})
	}
	p.running[r] = struct{}{}
	return r
}

func (p *progress) end(r *running) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.running, r)
}

// add counts received bytes, and waits until the next may be requested. Error: the cause of ctx's end.
func (p *progress) add(ctx context.Context, r *running, bytes int) error {
	if d := p.pace(r, int64(bytes), time.Now()); d > 0 && !routine.Sleep(ctx, d) {
		return context.Cause(ctx)
	}
	return nil
}

func (p *progress) pace(r *running, bytes int64, now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	r.bytes += bytes
	p.total += uint64(bytes)
	if p.rate <= 0 {
		return 0
	}
	if p.free.Before(now) {
		p.free = now
	}
	p.free = p.free.Add(time.Duration(float64(bytes) / float64(p.rate) * float64(time.Second)))
	return p.free.Sub(now)
}

// Received is the number of bytes of snapshots that this node has received since its start.
func (t *Service) Received() uint64 {
	t.progress.mu.Lock()
	defer t.progress.mu.Unlock()
	return t.progress.total
}

// Copies lists the snapshots that this node is receiving.
func (t *Service) Copies() []Copy {
	t.progress.mu.Lock()
	defer t.progress.mu.Unlock()
	var out []Copy
	for r := range t.progress.running {
		if r.group != ring.MetaPartition {
			out = append(out, Copy{r.group, r.bytes, time.Since(r.begun).Milliseconds()})
		}
	}
	return out
}
