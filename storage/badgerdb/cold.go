package badgerdb

import (
	"sync/atomic"
	"time"
)

const (
	// slowRead is far above the time of a read from the page cache.
	slowRead = 100 * time.Microsecond
	// A slow read counts as much as so many fast ones.
	slowWeight = 16
	// It takes 16 slow reads to reach coldScore. So a thread that loses its processor during one read does not make the engine cold.
	coldScore = 16 * slowWeight
)

// coldness tells whether short reads of blocks wait for the disk. Concurrent reads may overwrite each other's counts.
type coldness struct {
	start    time.Time
	score    atomic.Int32
	lastSlow atomic.Int64 // as now returns it
}

func (c *coldness) now() time.Duration { return time.Since(c.start) }
func (c *coldness) high() bool         { return c.score.Load() >= coldScore }

// observe counts a read that has just ended.
func (c *coldness) observe(began time.Duration) {
	if now, score := c.now(), c.score.Load(); now-began >= slowRead {
		c.score.Store(min(score+slowWeight, 2*coldScore))
		c.lastSlow.Store(int64(now))
	} else if score > 0 {
		c.score.Store(score - 1)
	}
}

// Cold reports whether many reads have waited for the disk, the last one within a second. It may be called from any goroutine.
func (e *Engine) Cold() bool {
	c := &e.tree.files.cold
	return c.high() && c.now()-time.Duration(c.lastSlow.Load()) < time.Second
}
