package traffic

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/hotkeys"
)

const (
	// seconds is how far Board.Clients looks back.
	seconds = 10
	// maxClients limits the clients of one second. When it is reached, the half with the least work lose their names.
	maxClients = 512

	// The first exactEvents of a second are all counted, and so are heavy ones. Of the others one in sampling stands for all, and the rest
	// cost only a random number.
	exactEvents = 1000
	heavyWork   = 64
	sampling    = 16
)

// Usage is what a client has caused. It travels between nodes as JSON.
type Usage struct {
	Requests float64 `json:"requests"`
	Keys     float64 `json:"keys"`
	Bytes    float64 `json:"bytes"`
	Work     float64 `json:"work"`
	Waited   float64 `json:"waited,omitempty"` // for admission, in seconds
	Limit    int64   `json:"limit,omitempty"`  // of its token, in work a second; of a sum the highest
}

func (u Usage) plus(v Usage, times float64) Usage {
	return Usage{
		Requests: u.Requests + times*v.Requests, Keys: u.Keys + times*v.Keys, Bytes: u.Bytes + times*v.Bytes, Work: u.Work + times*v.Work,
		Waited: u.Waited + times*v.Waited, Limit: max(u.Limit, v.Limit),
	}
}

// Others is the name of the sum of all clients that a Tally does not name.
const Others = ""

// Tally has the usage of clients by their names.
type Tally map[string]Usage

// Add adds a multiple of another Tally.
func (t Tally) Add(other Tally, times float64) {
	for name, u := range other {
		t[name] = t[name].plus(u, times)
	}
}

// Busiest returns all names but Others, the one with the most work first.
func (t Tally) Busiest() []string {
	type client struct {
		name string
		work float64
	}
	clients := make([]client, 0, len(t))
	for name, u := range t {
		if name != Others {
			clients = append(clients, client{name, u.Work})
		}
	}
	slices.SortFunc(clients, func(a, b client) int { return cmp.Or(cmp.Compare(b.work, a.work), strings.Compare(a.name, b.name)) })
	names := make([]string, len(clients))
	for i, c := range clients {
		names[i] = c.name
	}
	return names
}

// Keep adds all but the n busiest clients to Others.
func (t Tally) Keep(n int) {
	names := t.Busiest()
	for _, name := range names[min(n, len(names)):] {
		t[Others] = t[Others].plus(t[name], 1)
		delete(t, name)
	}
}

// Board has the recent usage of a node's clients, their incidents, and the keys at which they queue. It is safe for concurrent use.
//
// It sums where a hotkeys.Log lists events: there a busy second would push out a client with one large request every few seconds.
type Board struct {
	Gate *admission.Gate // that the requests pass; nil admits all. Set it before the first request.

	start  time.Time
	queued hotkeys.Log
	busy   atomic.Bool // the latest second has had its exactEvents

	hangUps  incidentLog
	refusals incidentLog                 // of connections
	largest  atomic.Pointer[Connections] // at the last refusal; set before that is counted

	misfits      incidentLog // by index
	misfitsTotal atomic.Uint64

	mu      sync.Mutex // guards the fields below
	second  int64      // the latest, since start
	events  int        // that were counted in it
	tallies [seconds]Tally
	aliases aliases
}

// NewBoard returns an empty Board.
func NewBoard() *Board {
	b := &Board{start: time.Now()}
	for i := range b.tallies {
		b.tallies[i] = make(Tally)
	}
	return b
}

func (b *Board) add(s *Sender, u Usage) {
	u.Limit = s.Limit
	times := 1.0
	if u.Work < heavyWork && b.busy.Load() {
		if rand.Uint32()%sampling != 0 {
			return
		}
		times = sampling
	}
	name, now := s.Name(), time.Since(b.start)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.advance(now)
	if b.events++; b.events == exactEvents {
		b.busy.Store(true)
	}
	if s.Alias != "" {
		name = b.aliases.row(name, s.Alias, b.second)
	}
	t := b.tallies[b.second%seconds]
	if t[name] = t[name].plus(u, times); len(t) > maxClients {
		t.Keep(maxClients / 2)
	}
}

// advance forgets the seconds that have left the window. mu is held.
func (b *Board) advance(now time.Duration) {
	second := int64(now / time.Second)
	if second <= b.second {
		return
	}
	for s := max(b.second+1, second-seconds+1); s <= second; s++ {
		clear(b.tallies[s%seconds])
	}
	b.aliases.forget(second - seconds)
	b.second, b.events = second, 0
	b.busy.Store(false)
}

// Clients returns the usage per second of the n busiest clients of the last 10 s, and of Others.
func (b *Board) Clients(n int) Tally {
	all := make(Tally)
	b.mu.Lock()
	now := time.Since(b.start)
	b.advance(now)
	window := min(max(now, time.Second), (seconds-1)*time.Second+now%time.Second)
	for _, t := range b.tallies {
		all.Add(t, 1/window.Seconds())
	}
	b.mu.Unlock()
	all.Keep(n)
	return all
}

// QueuedKeys returns up to n keys at which requests have queued most often in the last minute.
func (b *Board) QueuedKeys(n int) []hotkeys.Key {
	return b.queued.Top(time.Since(b.start), time.Minute, 1, n)
}
