package liverestore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/internal/keyformat"
)

// GroupOf returns the group that an item defines, if it does. One whose definition cannot be parsed has only its positions.
func GroupOf(it *Item) (_ keyformat.Group, ok bool) {
	if !keyformat.IsDefinitionKey([]byte(it.Key)) {
		return keyformat.Group{}, false
	}
	g, ok, _ := keyformat.GroupAt(it.Key, it.ContentType, it.Value)
	return g, ok
}

// UnknownEffectsError is returned if a restore might write the effects of a group that has not declared them. Nothing was written.
type UnknownEffectsError struct{ Positions string }

func (e *UnknownEffectsError) Error() string {
	return fmt.Sprintf("the effects of the group %q are unknown, so nothing was written: name their prefixes with --effects, "+
		"or restore --into an empty prefix. If you write none of its effects and journals, add --ignore-groups", e.Positions)
}

func (r *Restore) checkEffects(ctx context.Context) error {
	i := slices.IndexFunc(r.cfg.Groups, func(g keyformat.Group) bool {
		return g.Effects == nil && (!r.cfg.Import || r.cfg.Source.groups[g.Positions])
	})
	if i < 0 || len(r.cfg.Effects) > 0 || r.cfg.IgnoreGroups {
		return nil
	}
	if into := r.cfg.Into; into != r.cfg.Prefix && r.mayRead(into) {
		if page, next, err := r.cfg.Cluster.List(ctx, into, into); err != nil || len(page) == 0 && next == "" {
			return err
		}
	}
	return &UnknownEffectsError{r.cfg.Groups[i].Positions}
}

// owners indexes the groups of the cluster, which may be thousands. Its values are their positions.
type owners struct {
	positions map[string]bool
	journals  map[string]string // by folder
	effects   map[string]string // by prefix
	lengths   []int             // of the keys of effects
}

func newOwners(cfg *Config) owners {
	o := owners{positions: map[string]bool{}, journals: map[string]string{}, effects: map[string]string{}}
	for _, g := range cfg.Groups {
		o.positions[g.Positions] = true
		if cfg.IgnoreGroups {
			continue
		}
		o.journals[g.Journals] = g.Positions
		if g.Effects == nil {
			g.Effects = cfg.Effects
		}
		for _, prefix := range g.Effects {
			o.effects[prefix] = g.Positions
			o.lengths = append(o.lengths, len(prefix))
		}
	}
	o.lengths = slices.Compact(slices.Sorted(slices.Values(o.lengths)))
	return o
}

// groupOf returns the positions of a group that a key belongs to, or "". A key directly in its folder of journals does, whatever its value.
func (r *Restore) groupOf(key string) string {
	if group, _ := r.ownKeyOf(key); group != "" {
		return group
	}
	for _, n := range r.owners.lengths {
		if group := r.owners.effects[key[:min(n, len(key))]]; group != "" {
			return group
		}
	}
	return r.owners.journals[folderOf(key)]
}

// ownKeyOf returns the group of the cluster or the source that keeps a key below its positions, or "". transient says that the key is one
// of a worker or a problem, which nobody misses after a restore.
func (r *Restore) ownKeyOf(key string) (group string, transient bool) {
	if len(r.owners.positions)+len(r.cfg.Source.groups) == 0 {
		return "", false
	}
	for folder := folderOf(key); folder != ""; folder = folderOf(folder[:len(folder)-1]) {
		if !r.owners.positions[folder] && !r.cfg.Source.groups[folder] {
			continue
		}
		name, _, nested := strings.Cut(key[len(folder):], "/")
		if transient = nested && (name == "live" || name == "problems"); transient || !nested || name == "group" {
			return folder, transient
		}
	}
	return "", false
}

// folderOf returns a key up to and with its last slash, or "".
func folderOf(key string) string { return key[:strings.LastIndex(key, "/")+1] }
