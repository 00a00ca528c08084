package api

import (
	"encoding/json"
	"time"
)

// Event names of a watch, with the type of their data.
const (
	EventReset  = "reset"  // an empty object, with QueryInitial only: empty your copy; the state follows as changes without ids
	EventReady  = "ready"  // WatchPosition: the first event, or the end of the state; all changes after this cursor follow
	EventPut    = "put"    // WatchChange
	EventDelete = "delete" // WatchChange
	EventExpire = "expire" // WatchChange: the key's TTL has ended
	EventLagged = "lagged" // WatchPosition: the last event if the client reads too slowly; continue from this cursor
)

// WatchPosition is the data of EventReady and EventLagged.
type WatchPosition struct {
	Cursor string `json:"cursor"` // also the event's id
}

// WatchChange is the data of EventPut, EventDelete and EventExpire. In JSON it has key or key_b64, value or value_b64
// (omitted if Value is nil), version, ttl_ms if the key expires, and txn if a transaction made the change.
type WatchChange struct {
	Key     []byte
	Value   []byte  // of a put; nil if it is large and was replaced since
	Version Version // new version of the key
	Txn     string  // the transaction's id; "" if none

	TTL time.Duration // of a put: when it happened; 0 if the key does not expire
}

// AppendJSON appends the change as a JSON object on one line.
func (c *WatchChange) AppendJSON(dst []byte) []byte {
	item := Item{Key: c.Key, Value: c.Value, Version: c.Version, TTL: c.TTL}
	dst = item.AppendMembers(append(dst, '{'))
	if c.Txn != "" {
		dst = appendString(append(dst, `,"txn":`...), c.Txn)
	}
	return append(dst, '}')
}

// MarshalJSON implements json.Marshaler.
func (c WatchChange) MarshalJSON() ([]byte, error) { return c.AppendJSON(nil), nil }

// UnmarshalJSON implements json.Unmarshaler. It ignores unknown members, so that old clients can read the events of
// newer nodes.
func (c *WatchChange) UnmarshalJSON(b []byte) error {
	var w struct {
		wireItem
		Txn string `json:"txn"`
	}
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	item, err := w.item()
	*c = WatchChange{Key: item.Key, Value: item.Value, Version: item.Version, Txn: w.Txn, TTL: item.TTL}
	return err
}
