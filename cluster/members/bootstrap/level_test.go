package bootstrap_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/members/bootstrap"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/feature"
)

var twoFounders = bootstrap.Settings{Expect: 2, Join: []string{"0", "1"}, Partitions: 2, Replicas: 2}

func founder(name string) bootstrap.Node {
	return bootstrap.Node{Settings: twoFounders, Addr: name, JoinRequest: meta.JoinRequest{UUID: name, Name: "n" + name, Weight: 1}}
}

// promises returns a request to prepare, and the promises of both founders.
func promises() (bootstrap.Request, []bootstrap.Reply) {
	q := bootstrap.Request{Step: bootstrap.Prepare, Settings: twoFounders, Ballot: bootstrap.Ballot{Round: 2}}
	replies := make([]bootstrap.Reply, 2)
	for i := range replies {
		_, replies[i], _ = founder(fmt.Sprint(i)).Handle(bootstrap.Record{}, q, "")
	}
	return q, replies
}

func TestFirstLevelIsTheLowestOfTheFounders(t *testing.T) {
	for _, other := range []feature.Level{feature.Oldest, feature.Newest, feature.Newest + 1} {
		q, replies := promises()
		replies[1].Newest = other
		next, err := new(bootstrap.Proposer).Next(q, replies, "c")
		if want := min(other, feature.Newest); err != nil || next.State.FirstLevel != want {
			t.Errorf("with a founder of level %d: %+v, %v; want level %d", other, next.State, err, want)
		}
	}
}

func TestPromisesOfOldBuildsDoNotCount(t *testing.T) {
	for _, other := range []feature.Level{0, feature.Oldest - 1} {
		q, replies := promises()
		replies[1].Newest = other
		_, err := new(bootstrap.Proposer).Next(q, replies, "c")
		if !errors.Is(err, bootstrap.ErrTooFew) || !strings.Contains(err.Error(), "start n1 with this build") {
			t.Errorf("with a founder of level %d: %v; want too few votes, and the advice to upgrade n1", other, err)
		}
	}
}

func TestNoVoteForAnOldCluster(t *testing.T) {
	for level, want := range map[feature.Level]bool{0: false, feature.Oldest - 1: false, feature.Oldest: true} {
		q := bootstrap.Request{Step: bootstrap.Accept, Settings: twoFounders, Ballot: bootstrap.Ballot{Round: 1}, State: &meta.State{FirstLevel: level}}
		if record, reply, _ := founder("0").Handle(bootstrap.Record{}, q, ""); reply.Granted != want || (record.State != nil) != want {
			t.Errorf("a cluster at level %d: granted is %t, and the record is %+v; want granted to be %t", level, reply.Granted, record, want)
		}
	}
}

func TestOldVoteIsNotCompleted(t *testing.T) {
	q, replies := promises()
	replies[1].Accepted = bootstrap.Ballot{Round: 1}
	replies[1].State = &meta.State{FirstLevel: feature.Oldest - 1}
	if _, err := new(bootstrap.Proposer).Next(q, replies, "c"); err == nil || !strings.Contains(err.Error(), "empty data directories") {
		t.Errorf("got %v, want a refusal with its remedy", err)
	}
}
