package command_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/load/budget"
)

// noStore is enough for a job that reads nothing and is refused.
type noStore struct{ keyspace.Store }

func (noStore) CheckValue(int) error { return nil }

// TestMemoryOfAJob: HSET may make a new copy of its hash. The budget must know the last copy, and replies must keep no earlier one alive.
func TestMemoryOfAJob(t *testing.T) {
	timed, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	ctx, key := budget.NewContext(timed, budget.NewPool(64<<20)), []byte("h")
	body := func(v *keyspace.View) resp.Value {
		v.Delete(key)
		if run(v, "hset h small 1 large "+strings.Repeat("x", 1<<19)); ctx.Claim.Bytes() < 1<<19 {
			t.Errorf("a written value of 512 KiB takes %d bytes of the budget", ctx.Claim.Bytes())
		}
		replies := resp.Array(run(v, "hget h small"), run(v, "hmget h small small"))
		want := replies.String()
		if clear(v.Get(key).Value); replies.String() != want {
			t.Errorf("the replies %s share the bytes of the hash", want)
		}
		v.Fail(keyspace.ErrTooManyKeys)
		return replies
	}
	if err := keyspace.New(noStore{}).Run(ctx, keyspace.Job{Body: body})[0].Err; err == nil {
		t.Error("the job was not refused")
	}
}
