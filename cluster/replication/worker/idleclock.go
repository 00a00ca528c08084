package worker

import (
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

// A replica that starts, or installs a snapshot, resumes the partition clock at the last stamp. If nothing stamped an idle partition, each
// restart and each move would add all the time since its last write to every deadline.
const (
	// stampEvery is the longest time without a stamp in a partition with deadlines. It leaves 5 s of a minute to an election and to the
	// expiry itself.
	stampEvery command.Millis = 55_000
	// stampAgainAfter is how long a leader waits for its stamp to be applied before it proposes another one.
	stampAgainAfter command.Millis = 2_000
)

// stampIfIdle proposes an entry that carries the clock, if the partition has a deadline and has had no stamp for stampEvery.
func (l *leader) stampIfIdle() {
	now := l.g.clockNow()
	if now < l.g.part.Meta().Clock+stampEvery || now < l.nextStamp || !l.g.rep.Serving() {
		return
	}
	if c := l.stamp(now); c != nil {
		l.nextStamp = now + stampAgainAfter
		l.proposeMaintenance(c)
	}
}

// stamp returns a command that carries the clock and removes what has expired, or nil if the partition has no deadline. The state machine
// knows only a lower bound of each kind of deadline, and that command makes one exact. So the stamps end after the last TTL is gone.
func (l *leader) stamp(now command.Millis) *command.Command {
	if next, _ := l.g.part.NextExpiry(); next != layout.Never { // the keys of a standby count too: they expire after its promotion
		return expireCommand(now)
	}
	if _, ok := l.g.part.Leases().NextExpiry(); ok {
		return l.expireLeasesCommand(now)
	}
	if _, ok := l.g.part.NextGC(); ok {
		return gcCommand(now)
	}
	return nil
}
