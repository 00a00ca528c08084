package keys

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/command"
)

// linger is how long a result waits for others of the same source. They usually come within microseconds of each other, and to report
// each by itself would cost a system call for each.
const linger = time.Millisecond

// source is where an event of a batch comes from.
type source uint8

const (
	fromWorker    source = iota // op, result, err
	fromReadIndex               // group
	fromPeer                    // message, answer, err
	fromSingle                  // op, single
	sources
)

// event is the end of something that a batch has begun. source says which fields are set.
type event struct {
	source  source
	op      int
	result  command.Result
	group   *executor.GroupRead
	message *message
	answer  []byte
	waits   traffic.Waits // at the node of the answer
	single  *single
	err     error
}

// inbox has the events of a batch. It wakes the batch when a source has delivered all that is expected of it, or linger after the
// first event. It is safe for concurrent use.
type inbox struct {
	wake      chan struct{} // cap 1
	abandoned atomic.Bool   // the batch waits for no confirmation any more

	mu       sync.Mutex // guards what follows
	events   []event
	expected [sources]int
	timer    *time.Timer
	pool     *budget.Pool // counts large answers among events, which may wait while the batch writes to a slow client; may be nil
	charged  int64        // what counts there
}

// expect must be called before n events of a source can be posted.
func (in *inbox) expect(s source, n int) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.expected[s] += n
}

// post adds an event. It does not block.
func (in *inbox) post(e event) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.events == nil {
		in.events = make([]event, 0, in.expected[e.source])
	}
	in.events = append(in.events, e)
	if n := int64(len(e.answer)); n > budget.Small && in.pool != nil {
		in.pool.Add(n)
		in.charged += n
	}
	switch in.expected[e.source]--; {
	case in.expected[e.source] == 0:
		in.signal()
	case len(in.events) == 1:
		in.timer = time.AfterFunc(linger, in.signal)
	}
}

// applied posts the result of a write.
func (in *inbox) applied(op int, res command.Result, err error) {
	in.post(event{source: fromWorker, op: op, result: res, err: err})
}

// confirmed posts the end of a confirmation.
func (in *inbox) confirmed(g *executor.GroupRead) { in.post(event{source: fromReadIndex, group: g}) }

func (in *inbox) signal() { routine.Signal(in.wake) }

// take removes all events.
func (in *inbox) take() (events []event) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.timer != nil {
		in.timer.Stop()
	}
	events, in.events, in.timer = in.events, nil, nil
	in.discharge()
	return events
}

// close says that the batch has ended. Later answers count nowhere: nothing keeps the inbox after the last one.
func (in *inbox) close() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.discharge()
	in.pool = nil
}

func (in *inbox) discharge() {
	if in.charged > 0 {
		in.pool.Add(-in.charged)
		in.charged = 0
	}
}
