package server

import (
	"runtime"
	"time"
)

// turns lets few goroutines at a time begin to send a large event, or to discard a refused body. If thousands could run at once, each
// copying a megabyte, raft and small requests would wait for seconds behind them.
type turns chan struct{}

// maxTurn ends the turn of a goroutine that waits for its client.
const maxTurn = 2 * time.Millisecond

func newTurns() turns { return make(turns, runtime.GOMAXPROCS(0)) }

// take waits for a turn, which lasts until end is called, but at most maxTurn.
func (t turns) take() (end func()) {
	t <- struct{}{}
	timer := time.AfterFunc(maxTurn, func() { <-t })
	return func() {
		if timer.Stop() {
			<-t
		}
	}
}
