package transfer

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

// Copy is a snapshot that this node receives or installs. The times and the bytes are those of the present phase.
type Copy struct {
	Partition ring.PartitionID `json:"p"`
	Bytes     int64            `json:"bytes"` // received or installed so far
	Millis    int64            `json:"ms"`    // since the phase began

	Total      int64 `json:"total,omitempty"` // bytes of the snapshot, estimated while it is received; 0 if that is not known
	Installing bool  `json:"installing,omitempty"`
}

// progress knows the snapshots that are being received or installed, and limits the pace at which all of them together are received.
type progress struct {
	rate int64 // bytes a second; 0: no limit

	mu      sync.Mutex // guards what follows, and each of running
	running map[*running]struct{}
	total   uint64    // bytes received since the start
	free    time.Time // when all that was received so far may have been received at this rate
}

type running struct {
	group       ring.PartitionID
	bytes, size int64
	installing  bool
	begun       time.Time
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
	// Credit the time that one piece took to arrive. Otherwise the transfer would be slower than the rate.
	if from := now.Add(-min(now.Sub(r.begun), p.timeFor(pieceBytes))); p.free.Before(from) {
		p.free = from
	}
	p.free = p.free.Add(p.timeFor(bytes))
	return max(p.free.Sub(now), 0)
}

func (p *progress) timeFor(bytes int64) time.Duration {
	return time.Duration(float64(bytes) / float64(p.rate) * float64(time.Second))
}

func (p *progress) setSize(r *running, size int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r.size = size
}

// beginInstall begins the second phase, or begins it again.
func (p *progress) beginInstall(r *running, size int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r.installing, r.bytes, r.size, r.begun = true, 0, size, time.Now()
}

// installReader counts what an installation reads of its file.
type installReader struct {
	io.ReadCloser
	progress *progress
	running  *running
}

func (r installReader) Read(b []byte) (int, error) {
	n, err := r.ReadCloser.Read(b)
	r.progress.mu.Lock()
	defer r.progress.mu.Unlock()
	r.running.bytes += int64(n)
	return n, err
}

// Received is the number of bytes of snapshots that this node has received since its start.
func (t *Service) Received() uint64 {
	p := &t.cfg.Files.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.total
}

// Copies lists the snapshots that this node is receiving or installing.
func (t *Service) Copies() []Copy {
	p := &t.cfg.Files.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	var out []Copy
	for r := range p.running {
		if r.group != ring.MetaPartition {
			out = append(out, Copy{r.group, r.bytes, time.Since(r.begun).Milliseconds(), r.size, r.installing})
		}
	}
	return out
}
