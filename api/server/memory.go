package server

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/budget"
)

// A request takes the memory for its body before it reads that, and keeps it until it is answered. The Store and the Transactor find the
// request's claim in their context, and take the memory for values before they read them.

// bodies reads and sends the large bodies of requests and responses within the node's memory.
type bodies struct {
	cfg     *Config
	memory  *budget.Budget
	turns   turns
	buffers sync.Pool // of *[]byte, for responses
}

// budgetOf returns the budget of the node behind store, or a default one if store is no node.
func budgetOf(store Store) *budget.Budget {
	if n, ok := store.(interface{ Memory() *budget.Budget }); ok {
		return n.Memory()
	}
	return budget.New(0)
}

var (
	errNoMemory = detailed{api.ErrOverloaded, "other large requests hold this node's memory: send fewer at a time, or raise --memory-bytes"}
	errSlowBody = detailed{api.ErrOverloaded, "the body arrived too slowly while other requests waited for this node's memory"}
)

// putMemory is what a PUT needs for a value of n bytes: the body, the command, and the messages that carry it to other nodes.
func putMemory(n int64) int64 { return 4 * n }

// txnMemory is what a transaction needs for a body of n bytes. Its keys and values are copied as those of a PUT. A decoded operation is
// many times larger than the shortest JSON for it.
func txnMemory(n int64) int64 { return n + 3*min(n, api.MaxTxnBytes) + min(16*n, api.MaxTxnItems<<10) }

// pageMemory is what a listing needs at most for a page: the nodes send more than the page keeps.
func (b *bodies) pageMemory(limit int, keysOnly bool) int64 {
	each := int64(api.MaxKeyBytes)
	if !keysOnly {
		each += b.cfg.MaxValueBytes
	}
	return 2 * min(int64(limit)*each, int64(b.cfg.PageBytes)+each)
}

// takeMemory waits until a request has n more bytes. Error: errNoMemory.
func takeMemory(ctx context.Context, claim *budget.Claim, n int64) error {
	if claim.Wait(ctx, n) != nil {
		return errNoMemory
	}
	return nil
}

// discardBody reads the rest of a refused body. A client that is still sending would get a broken connection, and could not know that
// nothing was done.
func (b *bodies) discardBody(c echo.Context, limit int64) {
	defer b.turns.take()()
	_ = http.NewResponseController(c.Response().Writer).SetReadDeadline(time.Now().Add(b.cfg.ReadTimeout))
	_, _ = io.CopyN(io.Discard, c.Request().Body, limit)
	b.cfg.extendWriteDeadline(c, 0)
}

// evictIfSlow ends the response if the client takes it slowly while others wait for its memory. Call stop once it is written.
func evictIfSlow(c echo.Context, claim *budget.Claim) (stop func() bool) {
	if claim.Bytes() <= budget.Small {
		return func() bool { return false }
	}
	conn := http.NewResponseController(c.Response().Writer)
	return claim.Pool.EvictIfSlow(claim.Bytes(), func() { _ = conn.SetWriteDeadline(time.Now()) })
}

// maxPooledBuffer is the size limit for buffers that are reused, in bytes.
const maxPooledBuffer = 1 << 20

func (b *bodies) buffer() *[]byte {
	if buf, ok := b.buffers.Get().(*[]byte); ok {
		return buf
	}
	return new([]byte)
}

func (b *bodies) release(buf *[]byte) {
	if cap(*buf) <= maxPooledBuffer {
		b.buffers.Put(buf)
	}
}
