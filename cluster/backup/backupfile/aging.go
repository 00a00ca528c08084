package backupfile

import (
	"time"

	"github.com/ringkv/ringkv/storage/command"
)

// maxAge is the age above which the time of a backup is taken for that of a clock that was never set. It is also the longest TTL, so
// believing it would cost every key that has one.
const maxAge = 87600 * time.Hour

// HasPlausibleTime reports whether the backup's age can be known. A time in the future, or none at all, says nothing about it.
func (h *Header) HasPlausibleTime(now time.Time) bool {
	age := now.Sub(h.Created)
	return -time.Second <= age && age <= maxAge
}

// Aging shortens the TTLs of a backup by its age, so that a restore revives no key that has expired since. A nil Aging changes nothing.
type Aging struct {
	// Marks, if set, selects expired keys that stay, with a TTL of 1 ms. They still count as expired.
	Marks func(key []byte) bool

	created time.Time
	now     func() time.Time

	expired, expiredBytes uint64
}

// NewAging returns the Aging of a backup. It is nil if the header has KeepTTL, or no plausible time. now is the wall clock, which is read
// for each key, since a restore may take hours.
func NewAging(h *Header, now func() time.Time) *Aging {
	if h.KeepTTL || !h.HasPlausibleTime(now()) {
		return nil
	}
	return &Aging{created: h.Created, now: now}
}

// Shorten subtracts the backup's age from the TTL of an item, and reports whether the item stays.
func (a *Aging) Shorten(it *command.RestoredItem) (stays bool) {
	if a == nil || it.TTL == 0 {
		return true
	}
	age := command.Millis(max(a.now().Sub(a.created), 0).Milliseconds())
	if it.TTL > age {
		it.TTL -= age
		return true
	}
	it.TTL = 1
	a.expired++
	a.expiredBytes += uint64(len(it.Key) + len(it.Value))
	return a.Marks != nil && a.Marks(it.Key)
}

// Expired returns how many keys Shorten has found expired, and the size of their keys and values.
func (a *Aging) Expired() (keys, bytes uint64) {
	if a == nil {
		return 0, 0
	}
	return a.expired, a.expiredBytes
}
