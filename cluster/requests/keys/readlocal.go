package keys

import (
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// All reads of keys from a view go through this file, so that each reports the damage that it meets. Package keyread has the rule by which
// the view is opened. admit takes the memory for a value.

func (c *Config) getItem(v engine.View, p ring.PartitionID, key []byte, admit func(int64) error) (storage.Item, error) {
	it, err := storage.GetIf(v, p, key, admit)
	return it, c.Reported(p, err)
}

// readSet reads keys of p, whose clock is at clock. 0 stands for the clock in v.
func (c *Config) readSet(
	v engine.View, p ring.PartitionID, clock command.Millis, keys, locks [][]byte, admit func(int64) error,
) (set command.ReadSet, err error) {
	set, err = storage.ReadKeys(v, p, keys, locks, admit)
	set.Clock = max(set.Clock, clock)
	return set, c.Reported(p, err)
}

// LeaderItem returns an item of a partition that this node leads. It looks up a clock only for an item that expires. If the leadership has
// just ended, it takes the clock in v, as a stale read does.
func (c *Config) LeaderItem(v engine.View, it *storage.Item, p ring.PartitionID) Item {
	if it.ExpiresAt == 0 {
		return NewItem(*it, p, 0)
	}
	clock, ok := c.Executor.Clock(p)
	if !ok {
		m, _ := layout.ReadMeta(v, p) // after an error the TTL is too long, but the item is right
		clock = m.Clock
	}
	return NewItem(*it, p, clock)
}

// Reported passes an error of reading p to Corrupt, and returns it.
func (c *Config) Reported(p ring.PartitionID, err error) error {
	if err != nil {
		c.Corrupt(p, err)
	}
	return err
}
