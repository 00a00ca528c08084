package tokens

import (
	"context"
	"log/slog"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	updateInterval = time.Second // how often the leader of the metadata group looks for tokens of older builds
	updateTimeout  = 5 * time.Second
)

// UpdateOldTokens adds ExpiresAt and name records for the tokens that older builds have created or backed up, while this node leads the
// metadata group. It returns when ctx ends.
func (t *Tokens) UpdateOldTokens(ctx context.Context, logger *slog.Logger) {
	var (
		doneRevision command.Version
		doneLevel    feature.Level
	)
	for range routine.Ticks(ctx, updateInterval) {
		if t.cfg.Router.Leader(ring.MetaPartition) != t.cfg.Router.Self() {
			continue
		}
		level := t.level()
		if m, err := t.replicaMeta(); err == nil && (m.Revision != doneRevision || level != doneLevel) {
			if err := t.update(ctx); err != nil {
				logger.Debug("update access tokens of older builds", "err", err)
				continue
			}
			doneRevision, doneLevel = m.Revision, level
		}
	}
}

func (t *Tokens) update(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	all, err := t.inReplica()
	if err != nil {
		return err
	}
	if err := t.recordNames(ctx, all); err != nil { // first, because date changes the versions that tell which token is the newest
		return err
	}
	return t.date(ctx, all)
}

// date adds ExpiresAt to each token that has only a TTL. The condition keeps it from bringing back one that was revoked meanwhile.
func (t *Tokens) date(ctx context.Context, all []storedToken) (err error) {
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
