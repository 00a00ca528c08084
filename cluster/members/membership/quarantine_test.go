package membership

import (
	"testing"
)

// The polls of a quarantine, one letter each: "." found no other member, "c" found one, "2" found a second process as well.
func TestClearance(t *testing.T) {
	for _, c := range []struct {
		polls            string
		single           bool
		mayLead, mayVote bool
	}{
		{polls: "ccccc"},
		{polls: "cccccc", mayLead: true, mayVote: true},
		{polls: "......", mayLead: true},
		{polls: "......ccccc", mayLead: true},
		{polls: "......cccccc", mayLead: true, mayVote: true},
		{polls: "ccc.ccccc", mayLead: true},
		{polls: "ccccc2ccccc"},
		{polls: "ccccc2cccccc", mayLead: true, mayVote: true},
		{polls: "cccccccccccc2"},
		{polls: ".....", single: true},
		{polls: "......", single: true, mayLead: true, mayVote: true},
		{polls: ".....2.....", single: true},
	} {
		rules := clearance{single: c.single}
		for _, p := range c.polls {
			rules.poll(p == '2', p != '.')
		}
		if rules.mayLead() != c.mayLead || rules.mayVote() != c.mayVote {
			t.Errorf("%q, single %t: may lead %t, vote %t", c.polls, c.single, rules.mayLead(), rules.mayVote())
		}
	}
}
