package cluster

import (
	"context"
	"encoding/hex"
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/engine"
)

// n3 returns alone, so its replica of the metadata applies no expiry. One token was stored as builds up to 0.2.0 do it.
func TestTokensExpireOnANodeWithoutAMajority(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		r := newRoster(t, 3, func(_ int, c *Config) { c.Partitions = 1 })
		r.found(r.firstState(3))
		r.start(1, 2, 3)
		r.awaitReady()
		n1 := r.running[1]
		expiring, released, lasting := [32]byte{1}, [32]byte{2}, [32]byte{3}
		releasedKey := []byte(meta.TokenPrefix + hex.EncodeToString(released[:]))
		_, err := n1.store.WriteMeta(t.Context(), keys.Write{Key: releasedKey, Value: []byte(`{"name":"old","monitor":true}`), TTL: time.Hour})
		r.must("store token", err)
		_, err = n1.tokens.Create(t.Context(), lasting, meta.Token{Name: "lasting"}, 0)
		r.must("create token", err)
		_, err = n1.tokens.Create(t.Context(), expiring, meta.Token{Name: "expiring"}, time.Hour)
		r.must("create token", err)
		r.wait("n3 has all tokens with their dates", func() bool {
			all, _ := r.running[3].tokens.List(time.Now())
			undated, _ := r.running[3].tokens.List(time.Now().Add(2 * time.Hour))
			return len(all) == 3 && len(undated) == 1
		})
		current := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
			defer cancel()
			return r.running[3].TokensAreCurrent(ctx)
		}
		r.wait("n3 knows that its tokens are current", current)

		r.stop(1, 2, 3)
		r.start(3)
		n3 := r.running[3]
		r.wait("n3 is a member", n3.proc.IsMember)
		if current() {
			t.Error("n3 is alone, and takes its tokens for current")
		}
		if token, err := n3.tokens.Find(t.Context(), lasting, time.Now()); err == nil || errors.Is(err, engine.ErrNotFound) {
			t.Errorf("n3 judges a token right after its start, without the leader: %+v, %v", token, err)
		}
		r.wait("n3 goes by its replica", func() bool {
			_, err := n3.tokens.Find(t.Context(), lasting, time.Now())
			return err == nil
		})
		for _, hash := range [][32]byte{expiring, released} {
			token, err := n3.tokens.Find(t.Context(), hash, time.Now().Add(30*time.Minute))
			if err != nil || token.TTL <= 20*time.Minute || token.TTL > 31*time.Minute || token.Monitor != (hash == released) {
				t.Errorf("after half of its time: %+v, %v", token, err)
			}
			if token, err := n3.tokens.Find(t.Context(), hash, time.Now().Add(70*time.Minute)); !errors.Is(err, engine.ErrNotFound) {
				t.Errorf("after its time: %+v, %v", token, err)
			}
		}
		if list, err := n3.tokens.List(time.Now().Add(70 * time.Minute)); err != nil || len(list) != 1 || list[0].Name != "lasting" || list[0].TTL != 0 {
			t.Errorf("listed after that time: %+v, %v", list, err)
		}
	})
}
