package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
)

// SetKeys replaces Config.Keys. It fails if gossip was started without any.
func (g *Gossip) SetKeys(keys [][]byte) error {
	if g.keyring == nil || len(keys) == 0 {
		return errors.New("gossip: keys can only be replaced by others, not added or taken away")
	}
	for _, key := range keys {
		if err := g.keyring.AddKey(key); err != nil {
			return fmt.Errorf("gossip: add a key: %w", err)
		}
	}
	// memberlist reads its list while RemoveKey moves the keys behind the removed one, so those to remove have to be the last.
	if !slices.EqualFunc(keys, g.keyring.GetKeys()[:len(keys)], bytes.Equal) {
		for _, key := range slices.Backward(keys) {
			if err := g.keyring.UseKey(key); err != nil {
				return fmt.Errorf("gossip: use a key: %w", err)
			}
		}
	}
	for all := g.keyring.GetKeys(); len(all) > len(keys); all = g.keyring.GetKeys() {
		if err := g.keyring.RemoveKey(all[len(all)-1]); err != nil {
			return fmt.Errorf("gossip: remove a key: %w", err)
		}
	}
	return nil
}
