package tokens

import (
	"context"
	"log/slog"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	dateInterval = time.Second // how often the leader of the metadata group looks for tokens of older builds
	dateTimeout  = 5 * time.Second
)

// KeepDated adds ExpiresAt to the tokens that older builds have created or backed up, while this node leads the metadata group. It
// returns when ctx ends.
func (t *Tokens) KeepDated(ctx context.Context, logger *slog.Logger) {
	var done command.Version
	for range routine.Ticks(ctx, dateInterval) {
		if t.cfg.Router.Leader(ring.MetaPartition) != t.cfg.Router.Self() {
			continue
		}
		if m, err := t.replicaMeta(); err == nil && m.Revision != done {
			if err := t.date(ctx); err != nil {
				logger.Debug("add expiry times to access tokens", "err", err)
				continue
			}
			done = m.Revision
		}
	}
}

// date adds ExpiresAt to each token that has only a TTL. The condition keeps it from bringing back one that was revoked meanwhile.
func (t *Tokens) date(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, dateTimeout)
	defer cancel()
	all, err := t.inReplica()
	if err != nil {
		return err
	}
	for _, old := range all {
		if old.item.TTL == 0 || old.ExpiresAt != 0 {
			continue
		}
		w := keys.Write{Key: old.item.Key, KeepTTL: true, Cond: command.Condition{IfMatch: []command.Version{old.item.Version}}}
		if w.Value, err = encodeToken(old.Token, old.item.TTL); err != nil {
			return err
		}
		if _, err := t.store.WriteMeta(ctx, w); err != nil {
			return err
		}
	}
	return nil
}
