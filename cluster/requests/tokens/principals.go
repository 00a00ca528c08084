package tokens

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
)

// A token's principal separates its idempotency keys from those of other programs. A new token gets the principal of the newest token with
// its name, even if that has been revoked or has expired. Usually that needs no memory, because the principal is a hash of the name.
//
// A token that was created below feature.SharedPrincipals has its own ID as its principal, and responses are stored under that. So its
// name gets a name record, which has that principal and outlives the token. The record is stored as a token that has no permissions and
// has expired. Thus no request finds it, and backups, archives and salvaged files carry it like any token.

// nameKey returns the key of a name record.
func nameKey(name string) string {
	hash := sha256.Sum256([]byte("name/" + name))
	return meta.TokenPrefix + hex.EncodeToString(hash[:])
}

// hashedName returns the principal of a name that inherits none.
func hashedName(name string) string { return tokenID(nameKey(name)) }

func (t *storedToken) principal() string { return cmp.Or(t.Principal, tokenID(string(t.item.Key))) }

// isNewerThan compares two records with the same name. Versions alone would not do, because a new limit or a restore raises them.
func (t *storedToken) isNewerThan(other *storedToken) bool {
	if (t.Principal == "") != (other.Principal == "") {
		return t.Principal != ""
	}
	return t.item.Version > other.item.Version
}

// newestByName returns the newest record of each name.
func newestByName(all []storedToken) map[string]*storedToken {
	newest := make(map[string]*storedToken)
	for i := range all {
		if other := newest[all[i].Name]; other == nil || all[i].isNewerThan(other) {
			newest[all[i].Name] = &all[i]
		}
	}
	return newest
}

// current returns the records with every change that was acknowledged before the call.
func (t *Tokens) current(ctx context.Context) ([]storedToken, error) {
	items, err := t.AtLeader(ctx)
	if err != nil {
		return nil, fmt.Errorf("read access tokens: %w", err)
	}
	var all []storedToken
	for _, item := range items {
		if token, err := decodeToken(item); err == nil { // an unreadable token must not prevent its replacement
			all = append(all, token)
		}
	}
	return all, nil
}

// Principal returns the principal for a new token with this name. It returns "" while the token's own ID must be its principal, because
// some nodes may know no other.
func (t *Tokens) Principal(ctx context.Context, name string) (string, error) {
	if t.level() < feature.SharedPrincipals {
		return "", nil
	}
	all, err := t.current(ctx)
	if err != nil {
		return "", err
	}
	if newest := newestByName(all)[name]; newest != nil {
		return newest.principal(), nil
	}
	return hashedName(name), nil
}

// recordNames stores the name records that are missing among all, which must be all records.
func (t *Tokens) recordNames(ctx context.Context, all []storedToken) error {
	if t.level() < feature.SharedPrincipals {
		return nil
	}
	newest := newestByName(all)
	for i := range all {
		if string(all[i].item.Key) == nameKey(all[i].Name) {
			delete(newest, all[i].Name)
		}
	}
	for name, token := range newest {
		if token.principal() == hashedName(name) {
			continue
		}
		if err := t.recordName(ctx, name, token.principal()); err != nil {
			return fmt.Errorf("record the principal of the access token %q: %w", name, err)
		}
	}
	return nil
}

// recordName stores a name record, unless there is one.
func (t *Tokens) recordName(ctx context.Context, name, principal string) error {
	value, err := json.Marshal(&storedToken{Token: meta.Token{Name: name, Principal: principal}, ExpiresAt: 1})
	if err != nil {
		return err
	}
	_, err = t.store.WriteMeta(ctx, keys.Write{Key: []byte(nameKey(name)), Value: value, Cond: command.Condition{IfNoneMatchAny: true}})
	if _, exists := errors.AsType[*keys.ConditionError](err); exists {
		return nil
	}
	return err
}
