package command_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/command"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/load/budget"
)

// smallStore is noStore with values of up to 128 KiB.
type smallStore struct{ noStore }

func (smallStore) CheckValue(n int) error {
	if n > 128<<10 {
		return api.ErrTooLarge
	}
	return nil
}

func run(v *keyspace.View, line string) resp.Value {
	args, all := bytes.Fields([]byte(line)), command.All()
	return all[slices.IndexFunc(all, func(s command.Spec) bool { return s.Name == string(args[0]) })].Run(v, args)
}

// withSets runs a test on a view with the sets a and b, which share one member. With scores, each would be too large. The key z is absent.
func withSets(t *testing.T, test func(v *keyspace.View, endTime func())) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	keyspace.New(smallStore{}).Run(budget.NewContext(ctx, budget.NewPool(64<<20)), keyspace.Job{Body: func(v *keyspace.View) resp.Value {
		for _, key := range []string{"a", "b"} {
			var set []byte
			for i := range 12_000 {
				set = fmt.Appendf(set, "6:%s%05d,", key, i)
			}
			v.Put([]byte(key), append(set, "6:shared,"...), "application/vnd.ringkv.set", keyspace.Forever)
		}
		v.Delete([]byte("z"))
		test(v, cancel)
		v.Fail(keyspace.ErrTooManyKeys)
		return resp.Null()
	}})
}

func TestSmallIntersectionOfLargeSets(t *testing.T) {
	withSets(t, func(v *keyspace.View, _ func()) {
		if got := run(v, "zinterstore z 2 a b"); got.Int != 1 || v.Err() != nil {
			t.Errorf("got %v and error %v, want 1", got, v.Err())
		}
	})
}

func TestUnionTakesMemoryWhileItGrows(t *testing.T) {
	withSets(t, func(v *keyspace.View, _ func()) {
		claim := budget.Of(v.Context())
		before := claim.Bytes()
		run(v, "zunionstore z 2 a b")
		if taken := claim.Bytes() - before; taken < 128<<10 || v.Err() == nil {
			t.Errorf("a union above 128 KiB has taken %d bytes, with error %v", taken, v.Err())
		}
	})
}

// A subnormal score takes far longer to parse than others, and a command can have 500,000.
func TestSortedSetsStopWhenTheTimeEnds(t *testing.T) {
	for _, line := range []string{"zadd z" + strings.Repeat(" 5e-324 m", 10), "zinterstore z 1 z", "zunionstore z 1 z"} {
		withSets(t, func(v *keyspace.View, endTime func()) {
			run(v, "zadd z 5e-324 m")
			endTime()
			if run(v, line); !keyspace.IsFailure(v.Err()) {
				t.Errorf("%.20s goes on, with error %v", line, v.Err())
			}
		})
	}
}
