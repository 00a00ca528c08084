package liverestore

import (
	"errors"
	"fmt"
	"strings"
)

// Override says how to restore without Check. It ends the text of a refusal.
const Override = "If repeated effects do no harm, add --allow-repeats (over HTTP: allow_repeats=true)"

// RollbackLoss precedes each advice to roll a consumer group back.
const RollbackLoss = "A rollback can lose the effects of all entries that were trimmed or deleted since the restore point, even by " +
	`"ringkv journal delete". It also loses what other clients have written to the same keys since`

// errTooManyGroups is returned by Check if the prefix covers more than maxConsumers consumer groups.
var errTooManyGroups = errors.New("nothing was restored, because the prefix covers more than 10,000 consumer groups, which are too many " +
	"to check. Restore several longer prefixes. " + Override)

// hazard is why a consumer group would repeat effects in a journal. A refusal is about the highest one, because the advice for a
// lower one may not be safe beside it.
type hazard uint8

const (
	harmless         hazard = iota
	positionOmitted         // the journal was deleted with its position, and the backup's position is at its end
	handledSince            // the journal was deleted with its position, and the backup's position is not at its end
	positionDeleted         // the cluster has lost the position, and the restore does not bring it back
	positionBehind          // the cluster has a position before the backup's
	positionsUnknown        // the journal was deleted with its position, and the backup lacks the consumer group
)

// repeatError is returned by Check if a consumer group would repeat effects. Its text says what to do instead.
type repeatError struct {
	consumer *consumer
	journal  string // one with the highest hazard
	into     string // Config.Into
	hazard   hazard
}

// Error implements error.
func (e *repeatError) Error() string {
	const text = "nothing was restored, because the consumer group %q would repeat effects in %s. %s. %s"
	where := fmt.Sprintf("the journal %q", e.journal)
	if n := e.consumer.repeats; n > 1 {
		where = fmt.Sprintf("%d journals, such as %q", n, e.journal)
	}
	return fmt.Sprintf(text, e.consumer.positions, where, e.advice(), Override)
}

func (e *repeatError) advice() string {
	const byKey = "If the mistake has deleted only journals, restore only those, each with its key as the prefix. Leave out any that " +
		`"ringkv journal delete" has removed since the restore point. `
	rollBack := fmt.Sprintf("After any other mistake, and for --overwrite, the group needs a rollback. %s. If you accept that, and the "+
		"backup has the group's effects, roll the group back: stop its workers, take a new backup, and delete the prefix %q and the "+
		"effects. Then restore the positions, the effects and all the group's journals. If that takes several commands, restore the "+
		"journals last", RollbackLoss, e.consumer.positions)
	switch e.hazard {
	case positionOmitted:
		return fmt.Sprintf("The prefix omits its positions. Restore the prefix %q first. Do not restore the group's effects, because that "+
			"brings back the keys that the group has deleted since", e.omittedPositions())
	case handledSince:
		return `The group may have finished that journal after the restore point, and "ringkv journal delete" has then removed its ` +
			`position. ` + byKey + `A journal in which the group has no position yet is refused too. --allow-repeats is safe for it ` +
			`if "ringkv journal delete" has not run since the restore point, or has removed only other journals. ` + rollBack
	case positionDeleted:
		return "Its position there is gone, and the prefix omits it. " + byKey + rollBack
	case positionBehind:
		return "Its position there is behind the backup's, as if a worker had written it after a delete. " + byKey + rollBack
	case positionsUnknown:
		return "Neither the cluster nor the backup has its position there. Use a backup that has the group's positions and effects, or " +
			"restore with --into a folder that no group consumes"
	case harmless:
	}
	panic(fmt.Sprintf("liverestore: a refusal has the hazard %d", e.hazard))
}

// omittedPositions returns the prefix of the positions in the selected journals. A wider one would bring back positions without journals.
func (e *repeatError) omittedPositions() string {
	if names, ok := strings.CutPrefix(e.into, e.consumer.journals); ok {
		return e.consumer.positions + names
	}
	return e.consumer.positions
}

// IsRefusal reports whether Check has refused a restore. Its other errors say that it could not decide.
func IsRefusal(err error) bool {
	return errors.As(err, new(*repeatError)) || errors.Is(err, errTooManyGroups)
}
