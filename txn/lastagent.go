package txn

import (
	"github.com/ringkv/ringkv/storage/command"
)

// maxLastAgentAttempt is the last attempt that may have a last agent. Later ones wait for locks as long as necessary.
const maxLastAgentAttempt = 3

// An attempt up to maxMixedAttempt is mixed if it has at least minParallelGroups groups without contention. With fewer, the rounds that
// it saves do not pay for locking a contended key first.
const (
	maxMixedAttempt   = 3
	minParallelGroups = 3
)

// chooseOrder chooses how the new attempt prepares its groups (PROTOCOL.md, section 6): all at once; the contended ones one after
// another, and then the others at once; all one after another; or so with a last agent.
func (c *Coordinator) chooseOrder() {
	contended := 0
	c.lastAgent = -1
	for i := range c.progress {
		if c.progress[i].contended {
			contended++
			c.lastAgent = i
		}
	}
	several := c.plan.Protocol == command.Auto || c.plan.Protocol == command.TwoPhase
	if !c.cfg.LastAgent || !several || contended != 1 || c.attempt > maxLastAgentAttempt {
		c.lastAgent = -1
	}
	parallel := c.attempt == 1 && contended == 0
	mixed := contended > 0 && c.lastAgent < 0 && c.attempt <= maxMixedAttempt && len(c.progress)-contended >= minParallelGroups
	for i := range c.progress {
		c.progress[i].ordered = c.progress[i].contended || !parallel && !mixed
	}
}

// nextOrdered returns the index of the first ordered group without a vote, or -1. It skips the last agent.
func (c *Coordinator) nextOrdered() int {
	for i := range c.progress {
		if i != c.lastAgent && c.progress[i].ordered && c.participants[i].vote == nil {
			return i
		}
	}
	return -1
}

// protocol returns the protocol of this attempt. With a last agent it is always auto: in 2pc a recovery would let the primary
// abort what the last agent has committed.
func (c *Coordinator) protocol() command.Protocol {
	if c.lastAgent >= 0 {
		return command.Auto
	}
	return c.plan.Protocol
}

// sumUp returns what a last agent must know about the votes of the others. It skips missing ones.
func sumUp(votes []*command.Vote) command.OtherVotes {
	o := command.OthersVoted | command.OthersHold | command.OthersThen | command.OthersElse
	for _, v := range votes {
		if v == nil {
			continue
		}
		if !allHold([]*command.Vote{v}) {
			o &^= command.OthersHold
		}
		if v.Then.Failed != nil {
			o &^= command.OthersThen
		}
		if v.Else.Failed != nil {
			o &^= command.OthersElse
		}
	}
	return o
}
