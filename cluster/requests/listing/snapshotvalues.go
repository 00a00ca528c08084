package listing

import (
	"context"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/rangeread"
)

// maxFetchTime is how long the first attempt of a page may wait for the large values that other nodes have omitted.
const maxFetchTime = 20 * time.Millisecond

// maxFetchWait ends that attempt if the values take much longer, as in a lock queue. The next one reads them from views.
const maxFetchWait = 10 * maxFetchTime

// largeValuesError ends the attempts of a page whose values take too long to fetch: the range would change meanwhile.
type largeValuesError struct {
	next []byte // where the page has ended, as Page.Next
}

func (*largeValuesError) Error() string { return "the page has too many large values" }

// checkOmitted returns a largeValuesError if the omitted values of a page should come from views (S5).
func (s *snapshotRead) checkOmitted(items []Item) error {
	omitted := 0
	for i := range items {
		if items[i].Omitted > 0 {
			omitted++
		}
	}
	gets := (omitted + maxValueReads - 1) / maxValueReads // one after the other, each of two round trips
	if gets == 0 || !s.repeated && time.Duration(2*gets)*s.lister.cfg.Router.LongestRoundTrip() <= maxFetchTime {
		return nil
	}
	e := new(largeValuesError)
	if len(items) >= s.list.Limit || itemBytes(items) >= s.list.MaxBytes {
		if e.next = slices.Clone(items[len(items)-1].Key); !s.list.Reverse {
			e.next = append(e.next, 0)
		}
	}
	return e
}

// pageFromViews reads a page as a stream does: it verifies first, and then reads the views of that moment (S5). It verifies only up to
// next, where the page has ended before, unless that is nil or leaves the page short now.
func (s *snapshotRead) pageFromViews(ctx context.Context, next []byte) (Page, error) {
	if next != nil {
		page, full, err := s.readViews(ctx, s.list.until(next))
		if page.Next == nil {
			page.Next = next
		}
		if err != nil || full {
			return page, err
		}
	}
	page, _, err := s.readViews(ctx, s.list)
	return page, err
}

// readViews reads a page of l from the views of one moment. full reports whether it has reached a limit.
func (s *snapshotRead) readViews(ctx context.Context, l List) (page Page, full bool, err error) {
	var views SnapshotStream
	defer views.Close()
	s.claim.Reuse(s.before)
	if err := views.open(ctx, s, rangeread.Range{Start: l.Start, End: l.End}); err != nil {
		return Page{}, false, err
	}
	for rest := l; ; rest = l.from(page.Next) {
		rest.Limit = l.Limit - len(page.Items)
		rest.Continued = l.Continued || page.Next != nil // a round by the index passes only a few expired keys
		more, err := views.page(ctx, rest)
		if err != nil {
			return Page{}, false, err
		}
		page.Items, page.Next = append(page.Items, more.Items...), more.Next
		page.cut(&l)
		if full = len(page.Items) >= l.Limit || itemBytes(page.Items) >= l.MaxBytes; full || page.Next == nil || l.Filter.selects() {
			return page, full, nil
		}
		for i := len(page.Items) - len(more.Items); i < len(page.Items); i++ { // the rest of the answers becomes garbage
			page.Items[i].Key, page.Items[i].Value = slices.Clone(page.Items[i].Key), slices.Clone(page.Items[i].Value)
		}
		s.claim.Reuse(s.before + int64(page.memory()))
	}
}
