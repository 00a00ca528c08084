package bootstrap_test

import (
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/cluster/members/bootstrap"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/feature"
)

func TestFirstLevelIsTheLowestOfTheFounders(t *testing.T) {
	settings := bootstrap.Settings{Expect: 2, Join: []string{"0", "1"}, Partitions: 2, Replicas: 2}
	for _, c := range []struct{ other, want feature.Level }{{feature.Newest, feature.Newest}, {feature.Newest + 1, feature.Newest}, {5, 5}, {0, 0}} {
		q := bootstrap.Request{Step: bootstrap.Prepare, Settings: settings, Ballot: bootstrap.Ballot{Round: 1}}
		replies := make([]bootstrap.Reply, 2)
		for i := range replies {
			name := fmt.Sprint(i)
			n := bootstrap.Node{Settings: settings, Addr: name, JoinRequest: meta.JoinRequest{UUID: name, Name: name, Weight: 1}}
			_, replies[i], _ = n.Handle(bootstrap.Record{}, q, "")
		}
		replies[1].Newest = c.other
		next, err := new(bootstrap.Proposer).Next(q, replies, "c")
		if err != nil || next.State.FirstLevel != c.want {
			t.Errorf("with a founder of level %d: %+v, %v; want level %d", c.other, next.State, err, c.want)
		}
	}
}
