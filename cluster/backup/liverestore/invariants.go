package liverestore

import (
	"errors"
	"fmt"
)

// errInvariant is returned instead of a write that would break a guarantee. Only a bug in this package causes it: no source and no answer
// of a cluster does. It is no panic, because a restore also runs inside nodes.
var errInvariant = errors.New("a bug has broken an invariant of the restore")

// checkWrites runs before the first write to a journal.
func (j *journal) checkWrites(c *comparison) error {
	live, _ := parseNumber(c.live.Value)
	switch {
	case j.postponed != nil:
		// run postpones every journal until restoreOthers has returned, and by then the cluster has acknowledged all other keys.
		return fmt.Errorf("%w: journal %q would be written before the other keys", errInvariant, j.key)
	case c.target < live:
		// compare begins with the maximum of both counters, and only raises it.
		return fmt.Errorf("%w: counter %q would fall from %d to %d", errInvariant, j.key, live, c.target)
	case c.target < j.last && j.last <= c.limit:
		// compareEntries raises the target to each entry of the source. Otherwise a later append would fail at that entry.
		return fmt.Errorf("%w: counter %q would stay at %d, below entry %d", errInvariant, j.key, c.target, j.last)
	case c.unequal > 0 && j.Overwrite == nil:
		// An unequal entry marks the journal as restarted, and only Overwrite writes such a journal.
		return fmt.Errorf("%w: %d entries of %q would be replaced without overwrite", errInvariant, c.unequal, j.key)
	}
	return nil
}
