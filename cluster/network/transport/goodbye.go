package transport

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/internal/routine"
)

// When a stream just ends, its dialer cannot know whether the requests in flight were handled. No quiet time avoids that, because a request
// may be on the wire at any time. So a node that stops ends each stream with a goodbye. It lists the requests that the node has begun to
// handle and has not answered. The node handles no others, so the dialer may send all its other open calls elsewhere.

var errGoodbye = errors.New("the peer is stopping")

const leavePoll = time.Millisecond

// Leave refuses new streams, and says goodbye on those of other nodes. The requests that are being handled get up to wait to end. Then
// the dialers get as long to close their streams: closing one here could destroy a goodbye that is not read yet. Close must follow.
func (t *Transport) Leave(wait time.Duration) {
	ctx, cancel := context.WithTimeout(t.ctx, 2*wait)
	defer cancel()
	t.leave(leaving{time.Now().Add(wait)})
	for t.awaitingGoodbye.Load() > 0 && routine.Sleep(ctx, leavePoll) {
	}
}

// leaving is the cause with which Transport.staying ends.
type leaving struct{ goodbyeAt time.Time }

func (leaving) Error() string { return "this node is stopping" }

// unanswered has the IDs of the requests of a stream that are being handled. An ID is removed after its response is queued, so a goodbye
// that lacks it follows that response.
type unanswered struct {
	mu     sync.Mutex // guards ids and closed
	ids    map[uint64]struct{}
	closed bool
}

// add reports false if the request must not be handled, because a goodbye may say that it was not.
func (u *unanswered) add(id uint64) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.closed {
		return false
	}
	if u.ids == nil {
		u.ids = make(map[uint64]struct{})
	}
	u.ids[id] = struct{}{}
	return true
}

func (u *unanswered) remove(id uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.ids, id)
}

// close makes add fail from now on, and returns the present IDs.
func (u *unanswered) close() []uint64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.closed = true
	return slices.Collect(maps.Keys(u.ids))
}

// sayGoodbye waits until the node leaves, and then queues the goodbye. It returns early if the stream ends.
func (in *inbound) sayGoodbye() {
	select {
	case <-in.ctx.Done():
		return
	case <-in.t.staying.Done():
	}
	cause, _ := errors.AsType[leaving](context.Cause(in.t.staying))
	ids := in.unanswered.close()
	for len(ids) > 0 && time.Now().Before(cause.goodbyeAt) && routine.Sleep(in.ctx, leavePoll) {
		ids = in.unanswered.close()
	}
	if in.ctx.Err() != nil { // responses may have been dropped
		return
	}
	goodbye := wire.AppendGoodbye(nil, ids)
	_, _ = in.out.add(item{size: len(goodbye)}, func(dst []byte) []byte { return append(dst, goodbye...) }) // the stream may have just ended
}

// endByGoodbye ends all calls of a session. It returns why the stream ends.
func (s *session) endByGoodbye(body []byte) error {
	handled, err := wire.DecodeGoodbye(body)
	if err != nil {
		return fmt.Errorf("read: %w", err)
	}
	calls, _ := s.close(errGoodbye)
	for _, id := range handled {
		if c := calls[id]; c != nil {
			delete(calls, id)
			s.finish(c, wire.Response{}, fmt.Errorf("%w: %w", ErrConnLost, errGoodbye))
		}
	}
	for _, c := range calls {
		s.finish(c, wire.Response{}, fmt.Errorf("%w: %w", ErrUnreachable, errGoodbye))
	}
	return errGoodbye
}
