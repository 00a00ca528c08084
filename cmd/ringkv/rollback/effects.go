package rollback

import (
	"context"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// outermost sorts prefixes, and leaves out those that another one contains.
func outermost(prefixes []string) (kept []string) {
	for _, prefix := range slices.Sorted(slices.Values(prefixes)) {
		if len(kept) == 0 || !strings.HasPrefix(prefix, kept[len(kept)-1]) {
			kept = append(kept, prefix)
		}
	}
	return kept
}

func (p *Plan) overlapsEffects(prefix string) bool { return keyformat.Overlaps(prefix, p.Effects) }

func (p *Plan) isEffect(key string) bool {
	return !strings.HasPrefix(key, p.Positions) && keyformat.HasAnyPrefix(key, p.Effects)
}

// checkEffects refuses effects that are unknown, that the source lacks, or that cannot go back without harm to a journal or another group.
func (p *Plan) checkEffects(ctx context.Context, groups []api.ConsumerGroup) error {
	if p.definition.Effects == nil && len(p.Effects) == 0 {
		return refuse("the effects of the group %q are unknown: name each prefix that its handler writes with --effects", p.Positions)
	}
	if p.overlapsEffects(p.Journals) {
		return entangled("contain a journal: they overlap %q", p.Journals)
	}
	for _, g := range groups {
		switch {
		case g.Positions == p.Positions:
		case slices.ContainsFunc(g.Effects, p.overlapsEffects):
			return entangled("overlap those of %q", g.Positions)
		case p.overlapsEffects(g.Journals) || p.overlapsEffects(g.Positions):
			return entangled("contain a journal or a position of %q", g.Positions)
		}
	}
	for _, prefix := range p.Effects {
		if err := p.Source.check(prefix); err != nil {
			return err
		}
	}
	return p.listEffects(ctx, func(it client.Item) error {
		p.EffectKeys++
		return p.checkEffect(it)
	})
}

// entangled refuses effects that cannot go back alone.
func entangled(how, prefix string) error {
	const remedy = `If a group has declared too wide a prefix, correct it with "ringkv group create" and --drop-effects`
	return refuse("cannot roll back: the effects "+how+". "+remedy, prefix)
}

// checkEffect takes an effect of the cluster or the source.
func (p *Plan) checkEffect(it client.Item) error {
	p.unused = slices.DeleteFunc(p.unused, func(prefix string) bool { return strings.HasPrefix(it.Key, prefix) })
	if keyformat.IsProtected(it.ContentType) {
		return entangled("contain a journal, or a key of a group: %q", it.Key)
	}
	return nil
}

// listEffects visits the effects in the cluster, without their values.
func (p *Plan) listEffects(ctx context.Context, visit func(client.Item) error) error {
	for _, prefix := range p.Effects {
		err := each(p.c.List(ctx, client.ListOptions{Prefix: prefix, KeysOnly: true}), func(it client.Item) error {
			if !p.isEffect(it.Key) {
				return nil
			}
			return visit(it)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// writeEffects writes the source's effects, and deletes all others. Its transactions are ordinary ones, so nodes refuse them if a journal
// has begun among the effects since the plan.
func (p *Plan) writeEffects(ctx context.Context) error {
	return p.write(ctx, nil, func(add func(change) error) error {
		written := make(map[digest]struct{}, p.SourceEffectKeys)
		err := p.Source.each(func(it client.Item) error {
			if !p.isEffect(it.Key) {
				return nil
			}
			written[digestOf([]byte(it.Key))] = struct{}{}
			return add(change{Item: it})
		})
		if err != nil {
			return err
		}
		return p.listEffects(ctx, func(it client.Item) error {
			if _, ok := written[digestOf([]byte(it.Key))]; ok {
				return nil
			}
			return add(change{Item: it, deletes: true})
		})
	})
}
