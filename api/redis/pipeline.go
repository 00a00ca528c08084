package redis

import "time"

const (
	// maxUnread is how long a reply may count as unread. Clients time out sooner. Some clients and balancers close idle connections by a
	// reset, which looks like a close with unread replies.
	maxUnread = 30 * time.Second
	// resetCheck is the interval at which a connection whose input has ended looks for the answer to its last replies.
	resetCheck = 10 * time.Millisecond
)

// pipeline is what a connection knows of the commands that its client has sent without waiting for their replies.
type pipeline struct {
	writesBefore int  // Session.Writes at its start
	ended        bool // all its commands were executed, and no input was pending
}

// writes returns how many writes of the current pipeline were executed.
func (c *conn) writes() int { return c.session.Writes() - c.pipeline.writesBefore }

// read reads the commands that have arrived, and reports whether more can follow. A client that sends some after all replies to its
// pipeline has probably read these.
func (c *conn) read() bool {
	answered := c.pipeline.ended && len(c.out.gathered) == 0 && !c.out.isWriting()
	c.in.refusing = c.session.Halted()
	c.in.deadline = time.Time{}
	if c.session.IsBound() {
		c.in.deadline = c.deadline()
	}
	more := c.in.read()
	c.session.SetDeadline(c.deadline())
	if len(c.in.arrived) == 0 {
		return more
	}
	if answered {
		c.pipeline.writesBefore = c.session.Writes()
	}
	c.pipeline.ended = false
	return more
}

func (c *conn) deadline() time.Time { return c.in.arrival.at.Add(c.port.cfg.PipelineDeadline) }

// notePipelineEnd is called when all commands that were read are executed. Their last reply must not be sent yet: otherwise the client's
// next pipeline may be pending.
func (c *conn) notePipelineEnd() {
	matters := c.writes() > 0 || c.session.IsBound() || c.in.arrival.isStale()
	if matters && c.in.catchUp() && !c.session.InMulti() {
		c.pipeline.ended = true
		c.session.EndPipeline()
	}
}

// reportHangUp tells the node if the client has not read the replies to a pipeline with executed writes, which it may send again.
// No write to the socket may be running.
func (c *conn) reportHangUp() {
	if c.writes() > 0 && (c.out.failed.Load() || c.out.quietFor() < maxUnread && c.awaitReset()) {
		c.client.HungUp(c.writes())
	}
}

// awaitReset reports whether the client's host has dropped replies. The end of the input does not show that, because a client may close
// only its sending direction. Its host then acknowledges the replies, and otherwise answers them with a reset.
func (c *conn) awaitReset() bool {
	for began := time.Now(); !c.client.IsReset(); time.Sleep(resetCheck) {
		if !c.in.ended || !c.client.HasUnacknowledged() || time.Since(began) >= lingerTime {
			return false
		}
	}
	return true
}
