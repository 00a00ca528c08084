package querycheck

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Check returns an error for the first query that breaks a promise. required is how often a record had to appear, and has. A history in
// which that is 0 proves little.
func (h *History) Check() (required int, _ error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acknowledgeSeen()
	keys := slices.Sorted(maps.Keys(h.writes))
	for _, w := range h.walks {
		n, err := h.checkWalk(w, keys)
		if err != nil {
			return required, fmt.Errorf("%w\n%v", err, w)
		}
		required += n
	}
	return required, nil
}

// acknowledgeSeen ends each write at the end of the first page that has its value.
func (h *History) acknowledgeSeen() {
	for _, walk := range h.walks {
		for _, p := range walk.pages {
			for _, it := range p.Items {
				for _, w := range h.writes[it.Key] {
					if it.Value != "" && it.Value == w.Value && w.began < p.ended {
						w.ended = min(w.ended, p.ended)
					}
				}
			}
		}
	}
}

// possible returns the writes whose values a key may have had at some time in a span, and whether it may have been absent.
func (h *History) possible(key string, during span) (values []*write, absent bool) {
	var replaced time.Duration // the writes that ended before it are replaced
	for _, w := range h.writes[key] {
		if w.ended < during.began {
			replaced = max(replaced, w.began)
		}
	}
	for _, w := range h.writes[key] {
		if w.began > during.ended || w.ended < replaced {
			continue
		}
		absent = absent || w.Value == "" || w.TTL > 0 && w.began+w.TTL <= during.ended+time.Millisecond // nodes count in milliseconds
		expired := w.TTL > 0 && h.expiresIn > 0 && w.ended < during.began-w.TTL-h.expiresIn
		if w.Value != "" && !expired {
			values = append(values, w)
		}
	}
	return values, absent
}

// checkWalk requires that one of the definitions explains all pages.
func (h *History) checkWalk(w *Walk, keys []string) (required int, _ error) {
	n, pages := h.named(w.index), w.pages
	if len(pages) > 0 && pages[len(pages)-1].Refused {
		if err := n.checkRefusal(w, pages[len(pages)-1]); err != nil {
			return 0, err
		}
		pages = pages[:len(pages)-1]
	}
	if len(pages) == 0 {
		return 0, nil
	}
	var wrong []error
	for _, d := range slices.Backward(n.definitions) {
		s, valid := newSelection(&d.Index, &w.query)
		if !valid || d.since > pages[0].ended {
			continue
		}
		j := judge{History: h, selection: s, definition: d, pages: pages, keysOnly: w.query.KeysOnly}
		err := j.check(keys)
		if err == nil {
			return j.required, nil
		}
		wrong = append(wrong, fmt.Errorf("%w\nby the prefix %q and the fields %v", err, d.Prefix, d.Fields))
	}
	if len(wrong) == 0 {
		return 0, errors.New("a query has an answer, although no index that it fits was created")
	}
	return 0, errors.Join(wrong...)
}

// checkRefusal returns an error if the index has certainly existed, with a definition that the query fits.
func (n *name) checkRefusal(w *Walk, p *page) error {
	misfit := func(d *definition) bool {
		s, valid := newSelection(&d.Index, &w.query)
		return !valid || s.isInverted()
	}
	if n.created < p.began && n.dropped > p.ended && !slices.ContainsFunc(n.definitions, misfit) {
		return errors.New("a query is refused, although its index was created and never dropped")
	}
	return nil
}

// judge holds the pages of a walk against one definition.
type judge struct {
	*History
	selection  *selection
	definition *definition
	pages      []*page
	keysOnly   bool

	found    []found // in the order of the pages
	required int
}

// found is an item. Without its value, place is the earliest one that it can have had.
type found struct {
	*place
	page int
}

func (j *judge) placeOf(w *write) *place {
	d := j.definition
	if d.places[w] == nil {
		d.places[w] = placeOf(&d.Index, Item{w.Key, w.Value})
	}
	return d.places[w]
}

func (j *judge) check(keys []string) error {
	for i, p := range j.pages {
		for _, it := range p.Items {
			at, err := j.locate(it, p)
			if err != nil {
				return fmt.Errorf("a query has %q %w, on page %d%s", it.Key, err, i+1, j.describe(it.Key))
			}
			j.found = append(j.found, found{at, i})
		}
	}
	for _, key := range keys {
		if err := j.checkAppears(key); err != nil {
			return err
		}
	}
	return nil
}

// locate returns the earliest place that the next item can have had.
func (j *judge) locate(it Item, p *page) (*place, error) {
	values, _ := j.possible(it.Key, p.span)
	var places []*place
	for _, w := range values {
		if j.keysOnly || w.Value == it.Value {
			places = append(places, j.placeOf(w))
		}
	}
	if len(places) == 0 {
		return nil, errors.New("with a value that was not current")
	}
	if places = slices.DeleteFunc(places, func(at *place) bool { return !j.selection.matches(at) }); len(places) == 0 {
		return nil, errors.New("with a value that does not match")
	}
	passed := func(at *place) bool {
		return len(j.found) > 0 && j.selection.compare(at, j.found[len(j.found)-1].place) <= 0
	}
	if places = slices.DeleteFunc(places, passed); len(places) == 0 {
		return nil, errors.New("twice or out of order")
	}
	return slices.MinFunc(places, j.selection.compare), nil
}

// checkAppears returns an error if the pages have passed the place of a record without returning it.
func (j *judge) checkAppears(key string) error {
	values, _ := j.possible(key, span{j.pages[0].began, j.pages[len(j.pages)-1].ended})
	for _, w := range values {
		at := j.placeOf(w)
		if !j.selection.matches(at) {
			continue
		}
		first, last, passed := j.pagesAround(at)
		if !passed || !j.staysAt(at, span{j.pages[first].began, j.pages[last].ended}) {
			continue
		}
		if !slices.ContainsFunc(j.found, func(f found) bool { return f.key == key && f.page >= first && f.page <= last }) {
			return fmt.Errorf("a query lacks %q, which belongs on pages %d to %d%s", key, first+1, last+1, j.describe(key))
		}
		j.required++
		return nil
	}
	return nil
}

// pagesAround returns the pages of the items before and after a place. Cursors are opaque, so any page from the one to the other may have
// covered it. passed is false if the walk may have ended before the place.
func (j *judge) pagesAround(at *place) (first, last int, passed bool) {
	for _, f := range j.found {
		if order := j.selection.compare(f.place, at); order > 0 {
			return first, f.page, true
		} else if order < 0 && !j.keysOnly { // without its value, the item may have had a later place
			first = f.page
		}
	}
	last = len(j.pages) - 1
	return first, last, j.pages[last].Last
}

// staysAt reports whether a record has certainly had one place throughout a span.
func (j *judge) staysAt(at *place, during span) bool {
	values, absent := j.possible(at.key, during)
	return !absent && !slices.ContainsFunc(values, func(w *write) bool {
		other := j.placeOf(w)
		return !j.selection.matches(other) || j.selection.compare(other, at) != 0
	})
}

// describe lists the last writes of a key that began before the walk ended.
func (j *judge) describe(key string) string {
	const most = 8
	var lines []string
	for _, w := range j.writes[key] {
		if w.began < j.pages[len(j.pages)-1].ended {
			lines = append(lines, fmt.Sprintf("\n  write %v: %q, TTL %v", w.span, w.Value, w.TTL))
		}
	}
	return strings.Join(lines[max(len(lines)-most, 0):], "")
}

func (s span) String() string {
	if s.ended == never {
		return fmt.Sprintf("from %.4f, of unknown outcome", s.began.Seconds())
	}
	return fmt.Sprintf("from %.4f to %.4f", s.began.Seconds(), s.ended.Seconds())
}

func (w *Walk) String() string {
	query, _ := json.Marshal(w.query)
	text := fmt.Sprintf("the query %s of %s", query, w.index)
	for i, p := range w.pages {
		text += fmt.Sprintf("\n  page %d %v, last: %t, refused: %t: %q", i+1, p.span, p.Last, p.Refused, p.Items)
	}
	return text
}
