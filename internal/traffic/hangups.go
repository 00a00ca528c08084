package traffic

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// HangUpMemory is how long a Board names a client after its last hang-up. The alert in deploy/prometheus has the same time.
	HangUpMemory = 10 * time.Minute
	// maxHangUpClients limits the clients that it names. The one with the oldest hang-up makes room.
	maxHangUpClients = 16
)

// HangUps says how often a client has closed a connection without reading the replies to executed writes. It travels between nodes as JSON.
type HangUps struct {
	Client string        `json:"client"`
	Count  int           `json:"count"` // since its last pause of HangUpMemory
	Ago    time.Duration `json:"ago"`   // of the last one
}

type hangUpSeries struct {
	count int
	last  time.Time
}

// hangUpLog has the recent hang-ups of clients.
type hangUpLog struct {
	mu       sync.Mutex // guards byClient
	byClient map[string]hangUpSeries
}

// HungUp counts a hang-up of a client. It does nothing on a nil Board.
func (b *Board) HungUp(s *Sender) {
	if b == nil {
		return
	}
	name := s.Name()
	if s.Alias != "" {
		name += " (" + s.Alias + ")"
	}
	l := &b.hangUps
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forget()
	if l.byClient == nil {
		l.byClient = make(map[string]hangUpSeries)
	}
	if _, known := l.byClient[name]; !known && len(l.byClient) == maxHangUpClients {
		byAge := func(a, b string) int { return l.byClient[a].last.Compare(l.byClient[b].last) }
		delete(l.byClient, slices.MinFunc(slices.Collect(maps.Keys(l.byClient)), byAge))
	}
	l.byClient[name] = hangUpSeries{count: l.byClient[name].count + 1, last: time.Now()}
}

// HangUps returns the clients that have hung up within HangUpMemory, the most frequent first.
func (b *Board) HangUps() (all []HangUps) {
	l := &b.hangUps
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forget()
	for name, s := range l.byClient {
		all = append(all, HangUps{Client: name, Count: s.count, Ago: time.Since(s.last)})
	}
	slices.SortFunc(all, func(a, b HangUps) int { return cmp.Or(b.Count-a.Count, strings.Compare(a.Client, b.Client)) })
	return all
}

// forget removes the clients that have not hung up for HangUpMemory. mu is held.
func (l *hangUpLog) forget() {
	maps.DeleteFunc(l.byClient, func(_ string, s hangUpSeries) bool { return time.Since(s.last) >= HangUpMemory })
}
