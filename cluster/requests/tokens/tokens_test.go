package tokens

import (
	"encoding/hex"
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/fakenode"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/snapshot"
)

var tokenHash = [32]byte{1}

func tokenKey() string { return meta.TokenPrefix + hex.EncodeToString(tokenHash[:]) }

// nodeWithToken leads the metadata group, which has one token and takes no write.
func nodeWithToken(t *testing.T, record string) (*fakenode.Node, *Tokens) {
	items := map[string]string{tokenKey(): record}
	n := fakenode.New(t, items, items)
	cfg := keys.Config{
		Router: n.Router, Executor: n, Engine: n.Engine(),
		AdmitWrite: func(ring.PartitionID, []byte) error { return diskspace.ErrFull }, Corrupt: func(ring.PartitionID, error) {},
	}
	store := keys.NewStore(cfg)
	tokens := New(cfg, store, listing.New(listing.Config{Config: cfg}, store), nil, func() feature.Level { return feature.Oldest })
	tokens.trusted.Store(true)
	return n, tokens
}

func TestNewerCopyOfTheTokensWins(t *testing.T) {
	_, tokens := nodeWithToken(t, `{"name":"revoked"}`)
	if _, err := tokens.Find(t.Context(), tokenHash, time.Now()); err != nil {
		t.Fatal(err)
	}
	tokens.lag.keep(&tokenCopy{revision: tokens.localRevision() + 1})
	if token, err := tokens.Find(t.Context(), tokenHash, time.Now()); !errors.Is(err, engine.ErrNotFound) {
		t.Errorf("a revoked token is found: %+v, %v", token, err)
	}
}

// A node of the previous release would take the ID of a new token for its principal.
func TestNoPrincipalIsInheritedBelowItsLevel(t *testing.T) {
	_, tokens := nodeWithToken(t, `{"name":"shop"}`)
	if principal, err := tokens.Principal(t.Context(), "shop"); principal != "" || err != nil {
		t.Errorf("a new token gets the principal %q: %v", principal, err)
	}
	if err := tokens.update(t.Context()); err != nil { // the node refuses every write
		t.Errorf("a name record was written: %v", err)
	}
	tokens.level = func() feature.Level { return feature.SharedPrincipals }
	if principal, err := tokens.Principal(t.Context(), "shop"); principal != tokenID(tokenKey()) || err != nil {
		t.Errorf("after the level has risen, a new token gets the principal %q: %v", principal, err)
	}
}

func TestUnreadableTokenIsAnError(t *testing.T) {
	const record = `{"name":"n","expires_at_ms":"yesterday"}`
	_, tokens := nodeWithToken(t, record)
	if token, err := tokens.Find(t.Context(), tokenHash, time.Now()); err == nil {
		t.Errorf("found %+v", token)
	}
	for _, from := range []string{"replica", "copy"} {
		if list, err := tokens.List(time.Now()); err == nil {
			t.Errorf("listed %+v from the %s", list, from)
		}
		item := keys.Item{Item: storage.Item{Key: []byte(tokenKey()), Value: []byte(record)}}
		tokens.lag.keep(&tokenCopy{revision: tokens.localRevision() + 1, items: map[string]keys.Item{tokenKey(): item}})
	}
}

func TestListOfTokensIsCompleteOrFails(t *testing.T) {
	n, tokens := nodeWithToken(t, `{"name":"n"}`)
	n.ExecutorFault, n.EngineFault = router.ErrOverloaded, errors.New("the disk does not answer")
	for n.Failing = 1; n.Failing < 10; n.Failing++ {
		n.Calls.Store(0)
		if list, err := tokens.List(time.Now()); err == nil && len(list) != 1 {
			t.Errorf("call %d fails, and the node lists %+v", n.Failing, list)
		}
		n.Calls.Store(0)
		if items, err := tokens.AtLeader(t.Context()); err == nil && len(items) != 1 {
			t.Errorf("call %d fails, and the leader lists %+v", n.Failing, items)
		}
	}
	if _, err := snapshot.NewDropper(n.EngineBefore, ring.MetaPartition).Step(); err != nil {
		t.Fatal(err)
	}
	n.Failing = 0
	if list, err := tokens.List(time.Now()); !errors.Is(err, router.ErrUnavailable) {
		t.Errorf("a replica that is being deleted lists %+v, %v", list, err)
	}
}

func TestChangesOfTokensThatMustFail(t *testing.T) {
	_, tokens := nodeWithToken(t, `{"name":"n"}`)
	if _, err := tokens.Create(t.Context(), [32]byte{2}, meta.Token{}, 0); !errors.Is(err, diskspace.ErrFull) {
		t.Errorf("a token that was not stored: %v", err)
	}
	if err := tokens.Revoke(t.Context(), tokenID(tokenKey())[:2]); !errors.Is(err, engine.ErrNotFound) {
		t.Errorf("a part of an ID: %v", err)
	}
}
