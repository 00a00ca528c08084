package tokens

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// Limit sets the limit of the token with this ID, and keeps its permissions and its end. Errors: ErrNotFound, worker.ErrSuspended.
func (t *Tokens) Limit(ctx context.Context, id string, maxWork int64) (Token, error) {
	if err := t.checkSuspension(); err != nil {
		return Token{}, err
	}
	for {
		token, err := t.tryLimit(ctx, id, maxWork)
		if _, changed := errors.AsType[*keys.ConditionError](err); !changed {
			return token, err
		}
	}
}

// tryLimit writes on the condition that the record is unchanged, so it never brings back a token that was revoked meanwhile.
func (t *Tokens) tryLimit(ctx context.Context, id string, maxWork int64) (Token, error) {
	item, err := t.withID(ctx, id)
	if err != nil {
		return Token{}, err
	}
	stored, err := decodeToken(item)
	if err != nil {
		return Token{}, err
	}
	stored.MaxWork = maxWork
	token, valid := stored.at(time.Now())
	if !valid {
		return Token{}, engine.ErrNotFound
	}
	w := keys.Write{Key: item.Key, KeepTTL: true, Cond: command.Condition{IfMatch: []command.Version{item.Version}}}
	if w.Value, err = json.Marshal(&stored); err != nil {
		return Token{}, err
	}
	if _, err := t.store.WriteMeta(ctx, w); err != nil {
		return Token{}, fmt.Errorf("store access token: %w", err)
	}
	return token, nil
}
