package rollback

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// parallel is how many journals are examined at a time.
const parallel = 16

// Count says what a rollback means for the entries after the source's positions.
type Count struct {
	Journals int   // that get a position
	Changed  int   // journals that stop as changed
	Again    int64 // entries that the group handles after the rollback

	// Lost is the number of entries that are gone. It counts from the source, so it includes what earlier rollbacks have lost since then.
	Lost int64
	// Ahead is the part of Lost that follows an entry that is left. No position can pass over those yet, so their journals stop there.
	Ahead int64
	// Uncounted says that journals may have been deleted with more entries than Lost includes.
	Uncounted bool
}

// journal is a journal of the cluster.
type journal struct {
	name     string
	id       keyformat.JournalID
	last     int64
	position keyformat.Position // that it gets

	left, ahead int64 // entries after the position that exist, and that are gone
	passed      int64 // missing entries that the position has passed over
}

// count compares the cluster with the source. A journal that is deleted meanwhile may count twice, so then it counts again. That cannot
// happen while the group is rolling back, and an earlier count that is too high loses nothing.
func (p *Plan) count(ctx context.Context) (Count, []*journal, error) {
	const attempts = 5
	before, err := p.readEnded(ctx)
	if err != nil {
		return Count{}, nil, err
	}
	for attempt := 1; ; attempt++ {
		journals, orphaned, err := p.examineJournals(ctx)
		if err != nil {
			return Count{}, nil, err
		}
		ended, err := p.readEnded(ctx)
		if err != nil || ended == before || attempt == attempts {
			return p.total(journals, ended, orphaned), journals, err
		}
		before = ended
	}
}

// readEnded returns how many entries the journals had that were deleted since the source, as far as the group knows. No rollback lowers
// the key, so the difference is right for any source, even for one from before or after another rollback.
func (p *Plan) readEnded(ctx context.Context) (int64, error) {
	it, err := p.get(ctx, p.endedKey())
	if err != nil || it.Version == 0 || p.past.otherGroup {
		return 0, err
	}
	ended, err := it.Int()
	return ended - p.past.ended, err
}

// total adds up the journals that exist, and those that were deleted. For example, the source has handled 3 entries of a journal that was
// deleted with 5, and another one began and ended with 2. Then ended is 7, and 4 entries are lost.
func (p *Plan) total(journals []*journal, ended, orphaned int64) Count {
	c := Count{Journals: len(journals)}
	kept := make(map[string]bool, len(journals))
	for _, j := range journals {
		kept[j.name] = p.past.of(j) != nil
		c.Again += j.left
		c.Ahead += j.ahead
		c.Lost += j.passed + j.ahead
		if j.position.Journal == keyformat.ChangedID {
			c.Changed++
		}
	}
	var had, handled int64 // in the source, of its journals that are gone
	for name, j := range p.past.journals {
		if !kept[name] {
			had += max(j.last, j.position.Number)
			handled += j.position.Number
		}
	}
	c.Lost += max(ended+orphaned, had) - handled
	beforeAdoption := p.past.otherGroup || p.Source == nil && p.definition.Adopted
	c.Uncounted = beforeAdoption || ended < had || p.lacksEnded && p.State != ""
	return c
}

// of returns what the source says about a journal, nil if it knows none with that ID.
func (p *past) of(j *journal) *pastJournal {
	saved := p.journals[j.name]
	if saved == nil {
		return nil
	}
	if id := cmp.Or(saved.id, saved.position.Journal, j.id); id != j.id && id != keyformat.ChangedID {
		return nil
	}
	return saved
}

// listFolder visits the keys directly below a folder.
func (p *Plan) listFolder(ctx context.Context, folder string, visit func(name string, it client.Item) error) error {
	return each(p.c.List(ctx, client.ListOptions{Prefix: folder, Delimiter: "/", PageSize: api.MaxListLimit}), func(it client.Item) error {
		if name := nameIn(folder, it.Key); name != "" {
			return visit(name, it)
		}
		return nil
	})
}

// examineJournals returns the journals in which a worker can commit. An unmarked counter is one only if the group has a position in it.
// orphaned is how many entries the group has handled in journals that were lost. No delete has added those to group/ended.
func (p *Plan) examineJournals(ctx context.Context) (journals []*journal, orphaned int64, _ error) {
	positions := map[string]keyformat.Position{}
	err := p.listFolder(ctx, p.Positions, func(name string, it client.Item) error {
		if position, _, ok := parsePosition(it.Value); ok {
			positions[name] = position
			orphaned += position.Number
		}
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	var examining errgroup.Group
	examining.SetLimit(parallel)
	err = p.listFolder(ctx, p.Journals, func(name string, counter client.Item) error {
		id, marked := keyformat.JournalOf(counter.ContentType)
		last, _ := counter.Int() // what is no number is below every position
		j := &journal{name: name, id: id, last: last, position: keyformat.Position{Journal: id}}
		present, hasPosition := positions[name]
		if present.Journal == "" || present.Journal == id || present.Journal == keyformat.ChangedID {
			orphaned -= present.Number
		}
		if (marked || hasPosition || p.past.of(j) != nil) && len(p.Positions+keyformat.GroupProblems+name) <= api.MaxKeyBytes {
			journals = append(journals, j)
			examining.Go(func() error { return p.examine(ctx, j) })
		}
		return nil
	})
	return journals, orphaned, cmp.Or(examining.Wait(), err)
}

// examine chooses the position in a journal.
func (p *Plan) examine(ctx context.Context, j *journal) error {
	saved := p.past.of(j)
	if saved == nil {
		return p.countEntries(ctx, j)
	}
	j.position.Number = saved.position.Number
	id := cmp.Or(saved.position.Journal, saved.id, keyformat.AdoptedID) // without its counter, a position of 0.9.0 fits no newer journal
	changed := id != j.id || j.last < j.position.Number
	if !changed && saved.entry != (digest{}) { // after a failover, a journal keeps its ID, but may use numbers again
		entry, err := p.get(ctx, client.EntryKey(p.Journals+j.name, j.position.Number))
		if err != nil {
			return err
		}
		changed = entry.Version != 0 && digestOf(entry.Value) != saved.entry
	}
	if changed {
		j.position.Journal = keyformat.ChangedID
		return nil
	}
	return p.countEntries(ctx, j)
}

// countEntries lists the entries after the position, and moves that over the missing ones before the first.
func (p *Plan) countEntries(ctx context.Context, j *journal) error {
	if j.position.Number >= j.last {
		return nil
	}
	key, first := p.Journals+j.name, j.last+1
	entries := client.ListOptions{
		Prefix: key + "/", Start: client.EntryKey(key, j.position.Number+1), End: client.EntryKey(key, j.last) + "\x00",
		KeysOnly: true, PageSize: api.MaxListLimit,
	}
	err := each(p.c.List(ctx, entries), func(it client.Item) error {
		if of, number := keyformat.SplitEntry(it.Key); of == key && number > 0 {
			first = min(first, number)
			j.left++
		}
		return nil
	})
	j.passed = first - 1 - j.position.Number
	j.position.Number = first - 1
	j.ahead = j.last - j.position.Number - j.left
	return err
}
