package traffic

import (
	"context"
	"net"
	"time"

	"github.com/ringkv/ringkv/internal/load/admission"
)

// Client returns who gets a fair share for the requests of s. A shared credential counts as none.
func (s *Sender) Client() admission.Client {
	if s.Token != "" && !s.Shared {
		return admission.Client{TokenID: s.TokenID, TokenName: s.Token}
	}
	host, _, _ := net.SplitHostPort(s.Addr)
	return admission.Client{Host: host, Alias: s.Alias}
}

// Admit waits until a request with this timeout may start, or the next piece of a stream. known is what it is known to use. Unless there is
// an error, the caller must call End as soon as the cluster's part is over, and before it waits for its client. Until then, a
// further call only returns the first one's wait. Errors: those of admission.Gate.Enter.
func (r *Request) Admit(ctx context.Context, kind admission.Kind, known Keys, timeout time.Duration) (waited time.Duration, _ error) {
	if r == nil || r.Board == nil || r.Board.Gate == nil {
		return 0, nil
	}
	if share := r.share.Load(); share != nil {
		return share.Waited(), nil
	}
	if r.Timeout > 0 {
		timeout = min(timeout, r.Timeout)
	}
	work := float64(r.work.Load())/workScale + known.work()
	request := admission.Request{Client: r.Sender.Client(), Name: r.Sender.Alias, Kind: kind, Work: work, Timeout: timeout}
	share, waited, err := r.Board.Gate.Enter(ctx, &request)
	r.noteAdmissionWait(waited)
	r.share.Store(share)
	return waited, err
}

// AwaitAllowance is admission.Gate.AwaitAllowance for a request that has not started. Otherwise it does nothing.
func (r *Request) AwaitAllowance(ctx context.Context, patience time.Duration) error {
	if r == nil || r.Board == nil || r.Board.Gate == nil || r.share.Load() != nil {
		return nil
	}
	waited, err := r.Board.Gate.AwaitAllowance(ctx, r.Sender.Client(), patience)
	r.noteAdmissionWait(waited)
	return err
}

func (r *Request) noteAdmissionWait(waited time.Duration) {
	if waited > 0 {
		r.waits.Or(uint32(Admission))
		r.Board.add(&r.Sender, Usage{Waited: waited.Seconds()})
	}
}

// End ends what Admit has begun, and reports the work that was counted since the last call.
func (r *Request) End() {
	if r == nil {
		return
	}
	if share := r.share.Swap(nil); share != nil {
		// Release keeps this duration out of the gate's estimate: it measures another wait, or a client that has disconnected.
		if r.Waits()&(Lock|Leader) != 0 || r.Err() != nil {
			share.Release()
		}
		share.End(float64(r.work.Swap(0)) / workScale)
	}
}

// BeginLeaderWait is called before a request waits for a leader. It names the wait, and releases the share.
func (r *Request) BeginLeaderWait() {
	r.Waited(Leader)
	r.Release()
}

// Release lets other requests start in the place of this one, which is about to wait.
func (r *Request) Release() {
	if r == nil {
		return
	}
	if share := r.share.Load(); share != nil {
		share.Release()
	}
}
