package router

import (
	"errors"
	"time"

	"github.com/ringkv/ringkv/storage/engine"
)

// DamageRetries repeats a request that has met damaged data. It had no effect, and the damaged replica transfers its leadership to a
// healthy one within milliseconds. If the error lasts, there is none. The zero value is ready for one request.
type DamageRetries struct{ first time.Time }

// Retry reports whether err is ErrCorrupt, and another attempt may succeed.
func (d *DamageRetries) Retry(err error) bool {
	if !errors.Is(err, engine.ErrCorrupt) {
		return false
	}
	if d.first.IsZero() {
		d.first = time.Now()
	}
	return time.Since(d.first) < patience
}
