package traffic

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/load/admission"
)

// A Board names a client for so long after its last incident. The alerts in deploy/prometheus have the same times.
const (
	HangUpMemory  = 10 * time.Minute
	RefusalMemory = time.Minute
	MisfitMemory  = 10 * time.Minute
)

// maxIncidentClients limits the clients that a Board names for one kind of incident. The one with the oldest incident makes room.
const maxIncidentClients = 16

// Incidents says how often one thing has recently happened to a client. It travels between nodes as JSON.
type Incidents struct {
	Client string        `json:"client"`
	Count  int           `json:"count"` // since the Board last forgot the client
	Ago    time.Duration `json:"ago"`   // of the last one
}

// HungUp counts that a client has closed a connection without reading the replies to executed writes. It does nothing on a nil Board.
func (b *Board) HungUp(s *Sender) {
	if b == nil {
		return
	}
	name := s.Name()
	if s.Alias != "" {
		name += " (" + s.Alias + ")"
	}
	b.hangUps.add(name, HangUpMemory)
}

// HangUps returns the clients that have hung up within HangUpMemory, the most frequent first.
func (b *Board) HangUps() []Incidents { return b.hangUps.recent(HangUpMemory) }

// MetMisfits counts a request that has met misfits that might match. index is the name of the index that it has used, or "" for a prefix.
func (b *Board) MetMisfits(index string) {
	b.misfitsTotal.Add(1)
	b.misfits.add(index, MisfitMemory)
}

// MisfitsMet returns the calls of MetMisfits within MisfitMemory, the most frequent first. The index takes the place of the client.
func (b *Board) MisfitsMet() []Incidents { return b.misfits.recent(MisfitMemory) }

// MisfitsMetTotal returns the number of all calls of MetMisfits.
func (b *Board) MisfitsMetTotal() uint64 { return b.misfitsTotal.Load() }

// Connections says that Client has the most connections of a node: Held out of Limit.
type Connections struct {
	Client string `json:"client"`
	Held   int    `json:"held"`
	Limit  int    `json:"limit"`
}

// Shortage says which clients a node has refused connections. It travels between nodes as JSON.
type Shortage struct {
	Refused []Incidents `json:"refused"` // the most frequent first
	Largest Connections `json:"largest"` // at the last refusal
}

// RefusedConnection counts a request that was refused because no connection was free for its client. It does nothing on a nil Board.
func (b *Board) RefusedConnection(client admission.Client, largest Connections) {
	if b == nil {
		return
	}
	b.largest.Store(&largest)
	b.refusals.add(client.String(), RefusalMemory)
}

// Shortage returns nil unless a connection was refused within RefusalMemory.
func (b *Board) Shortage() *Shortage {
	refused := b.refusals.recent(RefusalMemory)
	if len(refused) == 0 {
		return nil
	}
	return &Shortage{Refused: refused, Largest: *b.largest.Load()}
}

type incidentSeries struct {
	count int
	last  time.Time
}

// incidentLog has the recent incidents of one kind.
type incidentLog struct {
	mu       sync.Mutex // guards byClient
	byClient map[string]incidentSeries
}

func (l *incidentLog) add(client string, memory time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forget(memory)
	if l.byClient == nil {
		l.byClient = make(map[string]incidentSeries)
	}
	if _, known := l.byClient[client]; !known && len(l.byClient) == maxIncidentClients {
		byAge := func(a, b string) int { return l.byClient[a].last.Compare(l.byClient[b].last) }
		delete(l.byClient, slices.MinFunc(slices.Collect(maps.Keys(l.byClient)), byAge))
	}
	l.byClient[client] = incidentSeries{count: l.byClient[client].count + 1, last: time.Now()}
}

// recent returns the clients with an incident within memory, the most frequent first.
func (l *incidentLog) recent(memory time.Duration) (all []Incidents) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forget(memory)
	for name, s := range l.byClient {
		all = append(all, Incidents{Client: name, Count: s.count, Ago: time.Since(s.last)})
	}
	slices.SortFunc(all, func(a, b Incidents) int { return cmp.Or(b.Count-a.Count, strings.Compare(a.Client, b.Client)) })
	return all
}

// forget removes the clients without an incident within memory. mu is held.
func (l *incidentLog) forget(memory time.Duration) {
	maps.DeleteFunc(l.byClient, func(_ string, s incidentSeries) bool { return time.Since(s.last) >= memory })
}
