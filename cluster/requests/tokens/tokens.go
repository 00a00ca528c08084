// Package tokens stores the access tokens of a cluster, and keeps each node's knowledge of them current. It sees only their hashes,
// and judges no rights: api/server does. Tokens is safe for concurrent use.
package tokens

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// Token is an access token as operators see it.
type Token struct {
	meta.Token
	ID  string
	TTL time.Duration // left; 0 if it does not expire
}

// Tokens stores access tokens in the metadata group, by the hash of each token. Every node has a replica of that group and looks tokens
// up there, so requests need no other node. While the replica is behind, the node uses a copy of the leader's tokens (tokencopy.go).
type Tokens struct {
	cfg    keys.Config
	store  *keys.Store
	lister *listing.Lister
	txns   *keys.Txns
	level  func() feature.Level // of the cluster
	lag    metadataLag

	trusted atomic.Bool // requests may use the replica: a refresh has succeeded, or one has failed after startGrace
}

// New returns the Tokens of a node. KeepCurrent must run once the node is a member.
func New(cfg keys.Config, store *keys.Store, lister *listing.Lister, txns *keys.Txns, level func() feature.Level) *Tokens {
	return &Tokens{cfg: cfg, store: store, lister: lister, txns: txns, level: level}
}

// storedToken is the record of a token. The TTL of its key needs a leader, and stands still while the cluster is down. So the record also
// has the end of the token by the wall clock, which every node can check alone. The earlier end counts.
type storedToken struct {
	meta.Token
	ExpiresAt int64 `json:"expires_at_ms,omitempty"` // since 1970; builds up to 0.2.0 did not store it: see UpdateOldTokens

	item keys.Item
}

func decodeToken(item keys.Item) (storedToken, error) {
	t := storedToken{item: item}
	if err := json.Unmarshal(item.Value, &t); err != nil {
		return t, fmt.Errorf("decode access token: %w", err)
	}
	return t, nil
}

// encodeToken returns the record of a token that has ttl left, 0 if it does not expire.
func encodeToken(rights meta.Token, ttl time.Duration) ([]byte, error) {
	t := storedToken{Token: rights}
	if ttl > 0 {
		t.ExpiresAt = time.Now().Add(ttl).UnixMilli() + 1
	}
	return json.Marshal(&t)
}

// at returns the token at a time, and false if it has expired.
func (t *storedToken) at(now time.Time) (Token, bool) {
	token := Token{Token: t.Token, ID: tokenID(string(t.item.Key)), TTL: t.item.TTL}
	if t.ExpiresAt == 0 {
		return token, true
	}
	left := time.UnixMilli(t.ExpiresAt).Sub(now)
	token.TTL = min(cmp.Or(token.TTL, left), left)
	return token, left > 0
}

// Create stores a token. ttl 0 means that it does not expire. Errors: worker.ErrSuspended.
func (t *Tokens) Create(ctx context.Context, hash [32]byte, token meta.Token, ttl time.Duration) (Token, error) {
	if err := t.checkSuspension(); err != nil {
		return Token{}, err
	}
	value, err := encodeToken(token, ttl)
	if err != nil {
		return Token{}, err
	}
	key := meta.TokenPrefix + hex.EncodeToString(hash[:])
	if _, err := t.store.WriteMeta(ctx, keys.Write{Key: []byte(key), Value: value, TTL: ttl}); err != nil {
		return Token{}, fmt.Errorf("store access token: %w", err)
	}
	return Token{Token: token, ID: tokenID(key), TTL: ttl}, nil
}

// checkSuspension refuses a change that a promoted standby might lack. Revoke does not call it: a suspended cluster still has its data.
func (t *Tokens) checkSuspension() error {
	if t.cfg.Executor.Suspended() {
		return worker.ErrSuspended
	}
	return nil
}

// Find returns the token with this hash as this node knows it. Errors: ErrNotFound.
func (t *Tokens) Find(ctx context.Context, hash [32]byte, now time.Time) (Token, error) {
	item, err := t.read(ctx, meta.TokenPrefix+hex.EncodeToString(hash[:]))
	if err != nil {
		return Token{}, err
	}
	stored, err := decodeToken(item)
	if err != nil {
		return Token{}, err
	}
	if token, valid := stored.at(now); valid {
		return token, nil
	}
	return Token{}, engine.ErrNotFound
}

// leaderTimeout is how long a node that cannot rely on its metadata waits for the leader's record of a token.
const leaderTimeout = 3 * time.Second

// read returns the newest record that this node has. It asks the leader only if there is no copy, and the replica is unreadable or
// not trusted yet.
func (t *Tokens) read(ctx context.Context, key string) (keys.Item, error) {
	trusted := t.trusted.Load() // first: the refresh that makes this true may also store a copy
	if c := t.newerCopy(); c != nil {
		if item, ok := c.items[key]; ok {
			return item, nil
		}
		return keys.Item{}, engine.ErrNotFound
	}
	if trusted {
		item, err := t.store.GetMetaLocal(ctx, key)
		if err == nil || errors.Is(err, engine.ErrNotFound) {
			return item, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	return t.store.GetMeta(ctx, key)
}

// List returns all valid tokens as this node knows them.
func (t *Tokens) List(now time.Time) ([]Token, error) {
	all, err := t.all()
	var list []Token
	for i := range all {
		if token, valid := all[i].at(now); valid {
			list = append(list, token)
		}
	}
	return list, err
}

// all returns the newest records that this node has, in the order of their keys.
func (t *Tokens) all() ([]storedToken, error) {
	c := t.newerCopy()
	if c == nil {
		return t.inReplica()
	}
	var list []storedToken
	for _, key := range slices.Sorted(maps.Keys(c.items)) {
		token, err := decodeToken(c.items[key])
		if err != nil {
			return nil, err
		}
		list = append(list, token)
	}
	return list, nil
}

// inReplica returns the records in this node's replica. It refuses while the replica is being replaced: then that lacks tokens, and may
// show revoked ones.
func (t *Tokens) inReplica() ([]storedToken, error) {
	v := t.cfg.Engine.View()
	defer v.Close()
	if marker, err := layout.ReadMarker(v, ring.MetaPartition); err != nil || marker.Kind != layout.NoMarker {
		return nil, cmp.Or(err, fmt.Errorf("%w: this node is replacing its copy of the access tokens", router.ErrUnavailable))
	}
	m, err := layout.ReadMeta(v, ring.MetaPartition)
	if err != nil {
		return nil, err
	}
	var list []storedToken
	for l := tokenRange(""); l.Start != nil; {
		var items []storage.Item
		o := storage.ScanOptions{Start: l.Start, End: l.End, Limit: l.Limit, MaxBytes: l.MaxBytes}
		if items, l.Start, err = storage.Scan(v, ring.MetaPartition, o); err != nil {
			return nil, fmt.Errorf("list access tokens: %w", err)
		}
		for _, it := range items {
			token, err := decodeToken(keys.NewItem(it, ring.MetaPartition, m.Clock))
			if err != nil {
				return nil, err
			}
			list = append(list, token)
		}
	}
	return list, nil
}

// tokenRange asks for the first page of the records whose hashes begin with prefix.
func tokenRange(prefix string) listing.List {
	start := meta.TokenPrefix + prefix
	return listing.List{Start: []byte(start), End: []byte(start + "g"), Limit: 10_000, MaxBytes: 1 << 20} // g follows the digits of hex
}

// withID returns the record of a token. It looks for it at the leader, since this node may not have heard of it. Errors: ErrNotFound.
func (t *Tokens) withID(ctx context.Context, id string) (keys.Item, error) {
	if len(id) != keyformat.TokenIDLength {
		return keys.Item{}, engine.ErrNotFound
	}
	found, err := t.atLeader(ctx, id)
	if len(found) == 0 {
		return keys.Item{}, cmp.Or(err, engine.ErrNotFound)
	}
	return found[0], nil
}

// Revoke deletes the token with this ID. Errors: ErrNotFound.
func (t *Tokens) Revoke(ctx context.Context, id string) error {
	item, err := t.withID(ctx, id)
	if err != nil {
		return err
	}
	if all, err := t.current(ctx); err == nil { // UpdateOldTokens may not have seen this token yet
		_ = t.recordNames(ctx, all) // a full disk must not prevent a revocation
	}
	res, err := t.store.WriteMeta(ctx, keys.Write{Delete: true, Key: item.Key})
	if err == nil && res.Status == command.StatusAbsent {
		return engine.ErrNotFound
	}
	return err
}

func tokenID(key string) string {
	return strings.TrimPrefix(key, meta.TokenPrefix)[:keyformat.TokenIDLength]
}

// atLeaderTimeout is how long AtLeader waits for a leader.
const atLeaderTimeout = 20 * time.Second

// AtLeader returns the records of all tokens as they are now.
func (t *Tokens) AtLeader(ctx context.Context) ([]keys.Item, error) { return t.atLeader(ctx, "") }

// atLeader returns the records whose hashes begin with prefix, as they are now.
func (t *Tokens) atLeader(ctx context.Context, prefix string) ([]keys.Item, error) {
	ctx, cancel := context.WithTimeout(ctx, atLeaderTimeout)
	defer cancel()
	var items []keys.Item
	for l := tokenRange(prefix); l.Start != nil; {
		page, err := t.lister.ListIn(ctx, []ring.PartitionID{ring.MetaPartition}, l)
		if err != nil {
			return nil, err
		}
		items, l.Start = append(items, page.Items...), page.Next
	}
	return items, nil
}
