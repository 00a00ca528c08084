package bootstrap_test

import (
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/cluster/members/bootstrap"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

func TestNineInitialMembersHaveTwoPeersEach(t *testing.T) {
	settings := bootstrap.Settings{Expect: 9, Partitions: 64, Replicas: 3}
	var replies []bootstrap.Reply
	for i := range settings.Expect {
		name := fmt.Sprint(i)
		settings.Join = append(settings.Join, name)
		replies = append(replies, bootstrap.Reply{
			Granted: true, Addr: name, Newest: feature.Newest, JoinRequest: meta.JoinRequest{UUID: name, Name: name, Weight: 1},
		})
	}
	next, err := new(bootstrap.Proposer).Next(bootstrap.Request{Step: bootstrap.Prepare, Settings: settings}, replies, "c")
	if err != nil {
		t.Fatal(err)
	}
	var pl ring.Placement
	for _, ids := range next.State.Placement {
		pl.Replicas = append(pl.Replicas, replica.Nodes(ids))
	}
	if got, want := pl.Coupling(), (ring.Coupling{Nodes: 9, PeerPairs: 9, DangerousPairs: 18}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}
