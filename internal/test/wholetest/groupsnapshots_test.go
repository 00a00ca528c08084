//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// The keys of a run of groups.
const (
	shopRoot     = "shop" // the prefix of the snapshots
	shopFolder   = "shop/"
	shopJournals = "shop/j/"
	shopStock    = "shop/stock/" // has one ordinary key, which no group may take for its effects
	shopStray    = "shop/stray/" // lies outside all effects

	// shopLog has a second journal for each of the shop's, which nobody consumes, trims or deletes. The transaction of each append adds a
	// logEntry there. So a snapshot says what was appended before it, even if the outcome was unknown or the entry is gone.
	shopLog = "shop-log/"

	// lasting is the journal that is never deleted, and has no entries with a TTL. So its counter and its positions always exist.
	lasting = "{0}"
)

type logEntry struct {
	Value  string `json:"value"`
	Number int64  `json:"number"` // in the shop's journal
}

// lives are the values of the entries of all journals that have had one name, the oldest journal first.
type lives [][]string

// add takes the next entry of the log.
func (l *lives) add(text []byte) error {
	var e logEntry
	if err := json.Unmarshal(text, &e); err != nil {
		return err
	}
	if e.Number == 1 {
		*l = append(*l, nil)
	}
	if want := int64(len(l.last()) + 1); e.Number != want {
		return fmt.Errorf("the append of %s has got the number %d, want %d", e.Value, e.Number, want)
	}
	(*l)[len(*l)-1] = append(l.last(), e.Value)
	return nil
}

func (l lives) last() []string {
	if len(l) == 0 {
		return nil
	}
	return l[len(l)-1]
}

// shopGroup is the folder of a consumer group. Its handler adds 1 to "done/VALUE" and to "sum/NAME".
type shopGroup string

const (
	groupA    shopGroup = "shop/a/"
	groupB    shopGroup = "shop/b/"
	lateGroup shopGroup = "shop/c/" // is created during the run, with FromNow
)

var shopGroups = []shopGroup{groupA, groupB, lateGroup}

func (g shopGroup) positions() string  { return string(g) + "at/" }
func (g shopGroup) definition() string { return g.positions() + keyformat.GroupJournals }
func (g shopGroup) done() string       { return string(g) + "done/" }
func (g shopGroup) sums() string       { return string(g) + "sum/" }

// damage is a key that is written together with a mistaken delete of effects. It is an effect, so only a rollback removes it.
func (g shopGroup) damage() string { return g.sums() + "damaged" }

func (g shopGroup) effects() []string {
	if g == groupB { // its positions lie among its effects
		return []string{string(g)}
	}
	return []string{g.done(), g.sums()}
}

// shopSnapshot is a backup of the shop and its log.
type shopSnapshot struct {
	file     []byte
	began    time.Duration
	items    map[string]client.Item
	journals map[string]lives // by name
	intact   map[string]bool  // the values whose entries have existed ever since their append
	groups   map[shopGroup]*groupView
}

// groupView is a group in a snapshot. The sets contain the values of entries.
type groupView struct {
	keyformat.Definition // zero if the group does not exist
	damaged              bool
	positions            map[string]int64 // by name, in the journals that exist; absent where the journal has changed
	changed              []string         // the names whose positions belong to no journal that exists
	done                 map[string]int64 // how often each value has taken effect
	passed               map[string]bool  // up to the positions, and in all deleted journals
	gone                 map[string]bool  // after the positions, but without an entry
}

func (v *groupView) active() bool  { return v.State == keyformat.Active }
func (v *groupView) adopted() bool { return v.ID != "" }

// missed reports whether the group has passed an entry without its effect.
func (v *groupView) missed(value string) bool { return v.passed[value] && v.done[value] == 0 }

func takeShopBackup(ctx context.Context, c *client.Client) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*patience) // a node that has lost its power leaves the stream open
	defer cancel()
	stream, err := c.Backup(ctx, shopRoot)
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	return io.ReadAll(stream)
}

// readShopSnapshot fails for a backup that is incomplete.
func readShopSnapshot(file []byte, began time.Duration) (*shopSnapshot, error) {
	s := &shopSnapshot{file: file, began: began, items: map[string]client.Item{}}
	for item, err := range archive.Items(bytes.NewReader(file), "", "") {
		if err != nil {
			return nil, err
		}
		s.items[item.Key] = item
	}
	return s, nil
}

// interpret finds the journals and the groups. It fails if the journals contradict their log.
func (s *shopSnapshot) interpret() error {
	s.journals, s.intact, s.groups = map[string]lives{}, map[string]bool{}, map[shopGroup]*groupView{}
	for name, counter := range s.below(shopLog) {
		if strings.Contains(name, "/") {
			continue
		}
		var l lives
		for i := range numberIn(counter) {
			logged := s.items[client.EntryKey(counter.Key, i+1)]
			if err := l.add(logged.Value); err != nil {
				return fmt.Errorf("the journal %s: %w", name, err)
			}
			// One transaction gives both one version, and a restore gives another.
			if entry := s.items[client.EntryKey(shopJournals+name, int64(len(l.last())))]; entry.Version == logged.Version {
				s.intact[string(entry.Value)] = true
			}
		}
		s.journals[name] = l
	}
	for name := range s.journals {
		if err := s.checkJournal(name); err != nil {
			return err
		}
	}
	for _, g := range shopGroups {
		view, err := s.viewOf(g)
		if err != nil {
			return fmt.Errorf("the group %s: %w", g, err)
		}
		s.groups[g] = view
	}
	return nil
}

func numberIn(item client.Item) int64 {
	n, _ := item.Int()
	return n
}

// below returns the items with a prefix, by the rest of their keys.
func (s *shopSnapshot) below(prefix string) map[string]client.Item {
	items := map[string]client.Item{}
	for key, item := range s.items {
		if rest, ok := strings.CutPrefix(key, prefix); ok {
			items[rest] = item
		}
	}
	return items
}

func (s *shopSnapshot) has(key string) bool { return s.items[key].Key != "" }

// present returns the values of the journal with this name, nil if it has been deleted.
func (s *shopSnapshot) present(name string) []string {
	if !s.has(shopJournals + name) {
		return nil
	}
	return s.journals[name].last()
}

// isFinished reports whether a journal exists, and every group has handled all of it.
func (s *shopSnapshot) isFinished(name string) bool {
	for _, v := range s.groups {
		if v.State != "" && v.positions[name] < int64(len(s.present(name))) {
			return false
		}
	}
	return s.present(name) != nil
}

// hasTwinIn reports whether a journal was deleted and begun again by 0.9.0. Both then have the same id, so a restore may mix them.
func (s *shopSnapshot) hasTwinIn(later *shopSnapshot) bool {
	for name, all := range s.journals {
		id, _ := keyformat.JournalOf(later.items[shopJournals+name].ContentType)
		if s.present(name) != nil && later.present(name) != nil && len(all) != len(later.journals[name]) && id == keyformat.AdoptedID {
			return true
		}
	}
	return false
}

func (s *shopSnapshot) checkJournal(name string) error {
	key, values := shopJournals+name, s.present(name)
	if counter := numberIn(s.items[key]); counter != int64(len(values)) {
		return fmt.Errorf("the counter of %s is %d, but the journal has had %d entries", name, counter, len(values))
	}
	for digits, entry := range s.below(key + "/0") {
		number, _ := strconv.Atoi(digits)
		if number < 1 || number > len(values) || values[number-1] != string(entry.Value) {
			return fmt.Errorf("entry %d of %s is %s, but the journal has had the entries %v", number, name, entry.Value, values)
		}
	}
	return nil
}

func (s *shopSnapshot) viewOf(g shopGroup) (_ *groupView, err error) {
	v := &groupView{
		damaged: s.has(g.damage()), positions: map[string]int64{},
		done: map[string]int64{}, passed: map[string]bool{}, gone: map[string]bool{},
	}
	if item := s.items[g.definition()]; s.has(g.definition()) {
		v.Definition, err = keyformat.ParseDefinition(item.ContentType, item.Value)
	}
	for value, item := range s.below(g.done()) {
		v.done[value] = numberIn(item)
	}
	for name := range s.journals {
		s.addJournal(v, g, name)
	}
	return v, err
}

// addJournal adds what a group has passed, and what it can no longer handle, of the journals with one name.
func (s *shopSnapshot) addJournal(v *groupView, g shopGroup, name string) {
	all, values := s.journals[name], s.present(name)
	if values != nil {
		all = all[:len(all)-1]
	}
	for _, deleted := range all {
		for _, value := range deleted {
			v.passed[value] = true
		}
	}
	position, fits := s.position(g, name)
	if !fits {
		v.changed = append(v.changed, name)
		for _, value := range values { // only an operator can say where the group is
			v.passed[value] = v.done[value] > 0
		}
		return
	}
	v.positions[name] = position
	for i, value := range values {
		if number := int64(i + 1); number <= position {
			v.passed[value] = true
		} else if !s.has(client.EntryKey(shopJournals+name, number)) {
			v.gone[value] = true
		}
	}
}

// position returns the number of a group's position in either form, 0 if it has none, and whether that fits the journal with its name.
func (s *shopSnapshot) position(g shopGroup, name string) (number int64, fits bool) {
	text := string(s.items[g.positions()+name].Value)
	id, _ := keyformat.JournalOf(s.items[shopJournals+name].ContentType)
	p, ok := keyformat.ParsePosition(text)
	if !ok {
		old, _ := client.ParseJournalPosition(text)
		p = keyformat.Position{Number: old.Number, Journal: id}
	}
	return p.Number, p.Journal == id && p.Number <= int64(len(s.present(name)))
}
