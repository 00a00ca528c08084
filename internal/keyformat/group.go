package keyformat

import "fmt"

// This file has what the SDK, the command line and restores must all know about the keys of a consumer group.
// api/client/DESIGN.md describes those keys.

// GroupJournals is the key below a group's positions that has the path from there to its journals. The group's first worker stores it.
const GroupJournals = "group/journals"

// FollowDisasterSteps is the remedy for deleted positions. A restore alone would move them back, but not the effects.
const FollowDisasterSteps = `follow docs/roll-back-a-group.md`

// JournalsGone returns the warning for a group whose workers run although its key GroupJournals does not exist.
func JournalsGone(positions string) string {
	return fmt.Sprintf("the key %q is gone, and positions may have been deleted with it, so journals without a position wait. "+
		"If that was a mistake, stop the workers, and %s. The group repeats effects if a worker starts before then, "+
		"or if you restore the positions without rolling the effects back", positions+GroupJournals, FollowDisasterSteps)
}
