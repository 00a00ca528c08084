package txn

import (
	"time"

	"github.com/ringkv/ringkv/storage/command"
)

// Item is a key as a read has found it.
type Item struct {
	Version     command.Version // 0 if the key is absent
	Value       []byte
	ContentType string
	TTL         time.Duration // left, at least 1 ms; 0 if the key does not expire
	// LastRemoval is that of the key's partition: see command.ReadSet. It is 0 after a read with locks, which do not hold it still.
	LastRemoval command.Version
}
