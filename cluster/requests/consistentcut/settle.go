package consistentcut

import (
	"github.com/ringkv/ringkv/storage/command"
)

// Fate is what becomes of a transaction that is in doubt in a view.
type Fate uint8

// The fates.
const (
	LeftOut   Fate = iota // it had not committed at the moment of the views
	Committed             // with a known decision
	AsLive                // all participants had voted yes: it ends as in the live cluster
)

// Settle returns the fate of an attempt. statuses are what the views of all its participants say.
//
// A vote that is missing in one view was not in the log of a majority yet, or not applied, when the views were opened. So nobody had
// seen the transaction's effects, and it counts as later than the backup.
func Settle(attempt command.Attempt, statuses []command.TxnStatus) (Fate, command.Decision) {
	yes := 0
	for i := range statuses {
		s := &statuses[i]
		switch {
		case s.State == command.TxnCommitted && s.Decision != command.Undecided:
			return Committed, s.Decision
		case s.State == command.TxnYes && s.Attempt == attempt:
			yes++
		case s.State == command.TxnForgotten: // it has ended everywhere: the live cluster knows how
			yes++
		}
	}
	if yes == len(statuses) {
		return AsLive, command.Undecided
	}
	return LeftOut, command.Undecided
}
