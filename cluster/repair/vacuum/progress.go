package vacuum

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// progress says in a few words what the driver does for a vacuum.
type progress struct {
	Number uint64 `json:"number"`
	Text   string `json:"text"`
}

func (v *Vacuums) answerProgress(context.Context, ring.PartitionID, struct{}) (progress, error) {
	if !v.leads() {
		return progress{}, &replica.NotLeaderError{Partition: ring.MetaPartition}
	}
	d := v.driver.Load()
	if d == nil {
		return progress{}, nil
	}
	return progress{d.vacuum.Number, d.caller.board.text()}, nil
}

// board has the step that a driver is at, and what its members do. It is safe for concurrent use.
type board struct {
	mu    sync.Mutex // guards the fields below
	step  string
	notes map[string]string // by the names of members
}

// shownNotes is how many members the progress names.
const shownNotes = 3

func (b *board) begin(step string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.step = step
}

// note sets the rest of a sentence about a member, or with an empty name a whole one. An empty text removes it.
func (b *board) note(member, text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.notes == nil {
		b.notes = make(map[string]string)
	}
	if text == "" {
		delete(b.notes, member)
		return
	}
	b.notes[member] = strings.TrimSpace(member + " " + text)
}

func (b *board) text() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	notes := slices.Sorted(maps.Values(b.notes))
	return strings.Join(append([]string{b.step}, notes[:min(len(notes), shownNotes)]...), "; ")
}
