package client_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/testnet"
)

// The later state of a key may be that it is deleted. Changes of other keys must not keep Wait from finding that out.
func TestMirrorWaitForDeletedKeyWhileOthersChange(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := bank(t, 1)
		m := mirror(t, c, "job/")
		res, err := c.Put(t.Context(), "job/1", []byte("x"))
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Delete(t.Context(), "job/1"); err != nil {
			t.Fatal(err)
		}
		last, err := c.Put(t.Context(), "job/2", []byte("x"))
		if err != nil || m.Wait(t.Context(), "job/2", last.Version) != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		var others sync.WaitGroup
		defer others.Wait()
		defer cancel()
		others.Go(func() {
			for ctx.Err() == nil {
				_, _ = c.Put(ctx, "job/2", []byte("x"))
			}
		})
		if err := m.Wait(ctx, "job/1", res.Version); err != nil {
			t.Error(err)
		}
	})
}
