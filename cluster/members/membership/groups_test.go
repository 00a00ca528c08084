package membership

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/seed"
)

func TestMembersRoundTrip(t *testing.T) {
	ids := rapid.SliceOf(rapid.Custom(func(t *rapid.T) replica.ID { return replica.ID(rapid.Uint64().Draw(t, "id")) }))
	seed.Check(t, func(t *rapid.T) {
		want := worker.Members{
			Current: ids.Draw(t, "now"), Target: ids.Draw(t, "target"), AtTarget: rapid.Bool().Draw(t, "settled"), Epoch: rapid.Uint32().Draw(t, "epoch"),
		}
		b := encodeMembers(want)
		got, err := decodeMembers(b)
		if err != nil || got.AtTarget != want.AtTarget || got.Epoch != want.Epoch || !slices.Equal(got.Current, want.Current) || !slices.Equal(got.Target, want.Target) {
			t.Fatalf("%+v became %+v, %v", want, got, err)
		}
		if _, err := decodeMembers(b[:rapid.IntRange(0, len(b)-1).Draw(t, "cut")]); err == nil {
			t.Fatal("a part is taken for an answer")
		}
	})
}
