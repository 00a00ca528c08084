package health

import (
	"strings"
	"time"
)

// Vacuum is a vacuum that has completed, has failed, or runs.
type Vacuum struct {
	Started   time.Time
	Now       bool // it does not wait for stored responses and transaction records
	Completed bool
	Failure   string        // its cause; "" unless it has failed
	WaitLeft  time.Duration // until the stored responses have expired
}

// checkVacuums says up to when deleted data is erased. A failed vacuum is no problem of the cluster, because no client is affected and
// nothing retries it: its command has reported the cause.
func checkVacuums(f *Facts) (Check, []Problem) {
	var parts []string
	for _, v := range f.Vacuums {
		text := "started " + v.Started.UTC().Format(time.RFC3339)
		if v.Now {
			text += " with --now"
		}
		switch {
		case v.Completed:
			text += ", completed"
		case v.Failure != "":
			text += ", failed: " + v.Failure
		case v.WaitLeft > 0:
			text += ", waits " + about(v.WaitLeft) + " more"
		default:
			text += ", running"
		}
		parts = append(parts, text)
	}
	return Check{Code: "vacuum", State: OK, Summary: strings.Join(parts, "; ")}, nil
}
