package rollback

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"iter"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// Source is a consistent state of the past, such as a backup.
type Source struct {
	// Items yields the same keys each time, in any order. They have the names and the TTLs that they get in the cluster, their stored
	// content types, and the versions of the source.
	Items iter.Seq2[client.Item, error]
	// Prefix says that the source has only the keys with this prefix.
	Prefix string
}

// each visits the items. The start of a group, a nil source, has none.
func (s *Source) each(visit func(client.Item) error) error {
	if s == nil {
		return nil
	}
	return each(s.Items, visit)
}

func each(items iter.Seq2[client.Item, error], visit func(client.Item) error) error {
	for it, err := range items {
		if err == nil {
			err = visit(it)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// check refuses a source that was taken without some keys with this prefix.
func (s *Source) check(prefix string) error {
	if s == nil || strings.HasPrefix(prefix, s.Prefix) {
		return nil
	}
	return refuse("the source lacks %q: it has only the keys with the prefix %q", prefix, s.Prefix)
}

// past is what the source says about the group, beside its effects.
type past struct {
	otherGroup bool // the source is from before the group's adoption or creation, so ended says nothing
	ended      int64
	journals   map[string]*pastJournal // by name
}

// pastJournal is what the source says about one journal.
type pastJournal struct {
	id       keyformat.JournalID // of the counter; "" without one
	last     int64
	position keyformat.Position // zero without one
	text     string             // of the position
	stopped  string             // the text of the position at which a stored problem has stopped the journal as changed
	version  api.Version        // that a position of 0.9.0 requires of its entry; 0 for any
	entry    digest             // of the value at the position; zero without that entry
}

// digest stands for a value or a key, so that millions of them fit into memory.
type digest [16]byte

func digestOf(b []byte) digest {
	sum := sha256.Sum256(b)
	return digest(sum[:])
}

func (p *past) journal(name string) *pastJournal {
	if p.journals[name] == nil {
		p.journals[name] = &pastJournal{}
	}
	return p.journals[name]
}

// nameIn returns the name of a key directly below a folder, and "" for any other key.
func nameIn(folder, key string) string {
	if name, ok := strings.CutPrefix(key, folder); ok && !strings.Contains(name, "/") {
		return name
	}
	return ""
}

// parsePosition also accepts the forms of 0.9.0, which name no journal.
func parsePosition(text []byte) (_ keyformat.Position, entry api.Version, ok bool) {
	if old, err := client.ParseJournalPosition(string(text)); err == nil {
		return keyformat.Position{Number: old.Number}, old.Version, true
	}
	position, ok := keyformat.ParsePosition(string(text))
	return position, 0, ok
}

// readPositions reads the group's own keys in the source.
func (p *Plan) readPositions() error {
	if p.Source == nil && p.State == "" {
		return refuse(`the group %q does not exist: see "ringkv group list"`, p.Positions)
	}
	if err := p.Source.check(p.Positions); err != nil || p.Source == nil {
		return err
	}
	var saved keyformat.Definition
	p.past.journals = map[string]*pastJournal{}
	err := p.Source.each(func(it client.Item) (err error) {
		switch it.Key {
		case p.definitionKey():
			saved, err = keyformat.ParseDefinition(it.ContentType, it.Value)
		case p.endedKey():
			p.past.ended, err = it.Int()
		default:
			p.notePosition(it)
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case saved.State != keyformat.Active:
		return refuse("the group was not active at that point: check the name %q, or choose another point", p.Positions)
	case p.State == "":
		p.definition = saved
		p.definition.ID, p.definition.Adopted = cmp.Or(saved.ID, rand.Text()), saved.Adopted || saved.ID == ""
	case saved.Journals != p.definition.Journals:
		return refuse("the group consumed %q at that point: choose a later one", keyformat.FollowPath(p.Positions, saved.Journals))
	}
	p.past.otherGroup = saved.ID != p.definition.ID
	return nil
}

// notePosition ignores all items but positions and stored problems.
func (p *Plan) notePosition(it client.Item) {
	if name := nameIn(p.Positions, it.Key); name != "" {
		if position, version, ok := parsePosition(it.Value); ok {
			j := p.past.journal(name)
			j.position, j.text, j.version = position, string(it.Value), version
		}
	}
	var problem struct{ Kind, Position string }
	name := nameIn(p.Positions+keyformat.GroupProblems, it.Key)
	if name != "" && json.Unmarshal(it.Value, &problem) == nil && problem.Kind == string(client.ProblemChanged) {
		p.past.journal(name).stopped = problem.Position
	}
}

// readJournals reads the source again, for what depends on the definition and the positions. A journal that had stopped as changed, or
// that a worker would have stopped, stays stopped.
func (p *Plan) readJournals() error {
	err := p.Source.each(func(it client.Item) error {
		if p.isEffect(it.Key) {
			p.SourceEffectKeys++
			return p.checkEffect(it)
		}
		if rest, ok := strings.CutPrefix(it.Key, p.Journals); ok {
			name, _, _ := strings.Cut(rest, "/")
			p.noteJournal(name, it)
		}
		return nil
	})
	hasJournals := p.Source.check(p.Journals) == nil
	for _, j := range p.past.journals {
		switch id := j.position.Journal; {
		case id != "" && id != keyformat.ChangedID && j.id != "" && id != j.id: // the group has handled nothing of this journal
			j.position = keyformat.Position{}
		case j.text != "" && j.stopped == j.text, hasJournals && j.last < j.position.Number:
			j.position.Journal = keyformat.ChangedID
		}
	}
	return err
}

// noteJournal ignores all items but the journal's counter, and the entry at its position.
func (p *Plan) noteJournal(name string, it client.Item) {
	j := p.past.journals[name]
	id, marked := keyformat.JournalOf(it.ContentType)
	switch key := p.Journals + name; {
	case it.Key == key && (marked || j != nil):
		j = p.past.journal(name)
		j.id = id
		j.last, _ = it.Int() // what is no number is below every position
	case j != nil && it.Key == client.EntryKey(key, j.position.Number):
		j.entry = digestOf(it.Value)
		if j.version != 0 && j.version != it.Version {
			j.position.Journal = keyformat.ChangedID
		}
	}
}
