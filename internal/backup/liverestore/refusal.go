package liverestore

import (
	"context"
	"errors"
	"fmt"
)

// Override says how to restore without Check. It ends the text of a refusal.
const Override = "If repeated effects do no harm, add --allow-repeats (over HTTP: allow_repeats=true)"

// errTooManyGroups is returned by Check if the prefix covers more than maxConsumers consumer groups.
var errTooManyGroups = errors.New("nothing was restored, because the prefix covers more than 10,000 consumer groups, which are too many " +
	"to check. Restore several longer prefixes. " + Override)

// hazard is why a consumer group would repeat effects in a journal. The advice for a higher one also ends the lower ones.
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
	rollBack := fmt.Sprintf("If the backup has the group's effects, roll the group back: stop its workers, take a new backup, and delete "+
		"the prefix %q and the effects. Then restore both and all its journals, in one command or the journals last", e.consumer.positions)
	switch e.hazard {
	case positionOmitted:
		return fmt.Sprintf("The prefix omits its positions. Restore the prefix %q and the group's effects too, before the journals or in "+
			"the same command", e.consumer.positions)
	case handledSince:
		return `The group may have finished that journal after the backup, and "ringkv journal delete" has then removed its position. ` + rollBack
	case positionDeleted:
		return "Its position there is gone, and the prefix omits it. " + rollBack
	case positionBehind:
		return "Its position there is behind the backup's, as if a worker had written it after a delete. " + rollBack
	case positionsUnknown:
		return "Neither the cluster nor the backup has its position there. Use a backup that has the group's positions and effects, or " +
			"restore with --into a folder that no group consumes"
	case harmless:
	}
	panic(fmt.Sprintf("liverestore: a refusal has the hazard %d", e.hazard))
}

// IsRefusal reports whether Check has refused a restore. Its other errors say that it could not decide.
func IsRefusal(err error) bool {
	return errors.As(err, new(*repeatError)) || errors.Is(err, errTooManyGroups)
}

type allowRepeatsKey struct{}

// AllowRepeats returns a context with which Check refuses nothing. It carries the caller's decision through the released interfaces
// between a route and the import of a node.
func AllowRepeats(ctx context.Context) context.Context {
	return context.WithValue(ctx, allowRepeatsKey{}, true)
}
