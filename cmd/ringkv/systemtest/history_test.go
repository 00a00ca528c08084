package systemtest

import (
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/check/register"
)

// history records the operations of clients by key.
type history struct {
	begun time.Time
	mu    sync.Mutex
	ops   map[string][]register.Op
}

// begin records the start of a request. The returned function records its response.
func (h *history) begin(client int, key string, in register.Request) func(register.Response) {
	call := time.Since(h.begun).Nanoseconds()
	return func(out register.Response) {
		op := register.Op{Client: client, Request: in, Call: call, Response: out, Return: time.Since(h.begun).Nanoseconds()}
		h.mu.Lock()
		defer h.mu.Unlock()
		h.ops[key] = append(h.ops[key], op)
	}
}

func (h *history) check(t *testing.T) {
	t.Helper()
	const maxSteps = 50_000_000 // about a minute
	total, unknown := 0, 0
	for key, ops := range h.ops {
		if err := register.Check(register.Response{}, ops, maxSteps); err != nil {
			t.Fatalf("key %s: %v", key, err)
		}
		total += len(ops)
		for _, op := range ops {
			if op.Response.Status == register.Unknown {
				unknown++
			}
		}
	}
	t.Logf("history: %d operations, %d of unknown outcome: linearizable", total, unknown)
}
