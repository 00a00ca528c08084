//go:build unix

package wholetest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/check/querycheck"
)

// filteredForm is a form of the records of a filterScene. The filter wants the state "paid" and a rank from 0 on.
type filteredForm struct {
	format          string // takes the rank
	matches, misfit bool
}

var filteredForms = []filteredForm{
	{format: `{"state":"paid","rank":%d}`, matches: true},
	{format: `{"state":"open","rank":%d}`},
	{format: `{"state":7,"rank":%d}`, misfit: true},
	{format: `{"rank":%d,"state":"paid"}`, matches: true},
	{format: `{"state":"paid","rank":"%d"}`, misfit: true},
	{format: `{"state":"open","rank":"%d"}`}, // a field that fits excludes it
	{format: `{"state":"paid","rank":%d`, misfit: true},
}

// filterScene has records whose ranks rise with their keys, so listings and queries have the same order.
type filterScene struct {
	*indexScene
	values map[string]string
	forms  map[string]filteredForm
}

// Each walk follows a transaction that changes which records match. Fsyncs take far longer than messages, so its first page reaches the
// leaders while these keys are still locked.
func TestFilteredPagesHaveEachMatchAndEachMisfitOnce(t *testing.T) {
	shape := indexShape(3, 3, 4)
	shape.fsync = 20 * time.Millisecond
	playIndexes(t, shape, func(scene *indexScene) {
		s := &filterScene{scene, map[string]string{}, map[string]filteredForm{}}
		s.create(byRank("r/"))
		for round := range largeRecords {
			s.rewrite(round)
		}
		round := largeRecords
		for _, kind := range []string{"listing", "snapshot", "query"} {
			for _, reverse := range []bool{false, true} {
				for _, limit := range []int{1, 100} {
					s.rewrite(round)
					s.checkWalk(kind, reverse, limit)
					round++
				}
			}
		}
	})
}

// Every fifth record of a filterScene has 1 MiB.
const largeRecords = 5

// rewrite gives all small records and one large one their next form.
func (s *filterScene) rewrite(round int) {
	var changes []querycheck.Change
	for i := range 5 * largeRecords {
		form := filteredForms[(i+round)%len(filteredForms)]
		c := querycheck.Change{Key: fmt.Sprintf("r/%02d", i), Value: fmt.Sprintf(form.format, i)}
		if i%5 == 0 {
			if i/5 != round%largeRecords {
				continue
			}
			c = padded(c, api.DefaultMaxValueBytes)
		}
		s.values[c.Key], s.forms[c.Key] = c.Value, form
		changes = append(changes, c)
	}
	s.commit(s.within(bound), s.nodes[round%len(s.nodes)], changes...)
}

// checkWalk reads all pages, from the nodes in turn.
func (s *filterScene) checkWalk(kind string, reverse bool, limit int) {
	walk := fmt.Sprintf("a %s with a limit of %d, reverse %t,", kind, limit, reverse)
	var got, want, named []string
	reported, misfits := 0, 0
	for i, cursor := 0, ""; i == 0 || cursor != ""; i++ {
		page := s.filteredPage(s.nodes[i%len(s.nodes)], kind, api.ListRequest{Reverse: reverse, Limit: limit, Cursor: cursor})
		for _, it := range page.Items {
			got = append(got, string(it.Key))
			if string(it.Value) != s.values[string(it.Key)] {
				s.fail("%s has the value %.40q for %s, want %.40q", walk, it.Value, it.Key, s.values[string(it.Key)])
			}
		}
		if key := page.Misfits.Key; page.Misfits.Count > 0 && (!s.forms[key].misfit || slices.Contains(named, key)) {
			s.fail("%s names the misfit %q after %q", walk, key, named)
		}
		named = append(named, page.Misfits.Key)
		reported += page.Misfits.Count
		cursor = page.NextCursor
	}
	for _, key := range slices.Sorted(maps.Keys(s.forms)) {
		if s.forms[key].matches {
			want = append(want, key)
		} else if s.forms[key].misfit {
			misfits++
		}
	}
	if reverse {
		slices.Reverse(want)
	}
	if !slices.Equal(got, want) || reported != misfits {
		s.fail("%s has %q and %d misfits, want %q and %d", walk, got, reported, want, misfits)
	}
}

// filteredPage adds the selection and the filter to r. A query selects the ranks by its range.
func (s *filterScene) filteredPage(at *node, kind string, r api.ListRequest) (page api.ListPage) {
	paid := api.Filter{Field: "/state", In: []json.RawMessage{[]byte(`"paid"`)}}
	ranked := api.Filter{Field: "/rank", Type: "number", Start: []byte("0")}
	r.Prefix, r.Where = "r/", []api.Filter{paid, ranked}
	path, body := api.PathList, any(&r)
	switch kind {
	case "snapshot":
		r.Consistency = api.Snapshot
	case "query":
		path = api.PathIndexes + "/" + byRank("").Name + "/" + api.IndexQueryPath
		body = api.IndexQuery{Start: ranked.Start, Where: []api.Filter{paid}, Reverse: r.Reverse, Limit: r.Limit, Cursor: r.Cursor}
	}
	if err := s.call(s.within(bound), at, http.MethodPost, path, body, &page); err != nil {
		s.fail("a page of a %s at %v: %v", kind, at, err)
	}
	return page
}
