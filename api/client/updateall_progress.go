package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/ring"
)

// updateProgress is the value of a progress key. Later releases and the Python client read it, so its format never changes.
//
// All keys up to After are done. A long page is committed in the order of commitPlace, and meanwhile the keys up to Until are done too
// if their place is at most that of Last. Suppose a page has the keys a to f, in the order d b f a e c. After a commit of d and b, Until is
// f and Last is b. Whoever continues from there walks in the order of the keys, and passes over b and d.
type updateProgress struct {
	Change   string `json:"update_all"` // see identify
	After    []byte `json:"after_b64,omitempty"`
	Until    []byte `json:"until_b64,omitempty"`
	Last     []byte `json:"last_b64,omitempty"`
	Passed   int    `json:"passed"` // records up to After, changed or not
	Changed  int    `json:"changed"`
	Complete bool   `json:"complete"`
	// Misfits are those that were left unchanged, up to After or Until.
	Misfits api.Misfits `json:"misfits,omitzero"`
}

// commitPlace orders keys by their partitions, in a cluster with any number of them.
type commitPlace struct {
	partition ring.PartitionID // in the finest ring
	key       string
}

func placeOf(space keySpace, key string) commitPlace {
	finest, _ := ring.New(ring.MaxPartitions) // that number is valid
	return commitPlace{finest.Partition([]byte(space.full(key))), key}
}

func (p commitPlace) compare(q commitPlace) int {
	return cmp.Or(cmp.Compare(p.partition, q.partition), cmp.Compare(p.key, q.key))
}

// covers reports whether a key is done although it is greater than After.
func (p *updateProgress) covers(space keySpace, place commitPlace) bool {
	return place.key <= string(p.Until) && place.compare(placeOf(space, string(p.Last))) <= 0
}

// afterPart returns the progress after the next part of a page's sorted changes.
func (p *updateProgress) afterPart(page *listedPage, part []recordChange) updateProgress {
	next := *p
	if !p.isInPage() {
		next.Misfits.Add(page.misfits)
	}
	next.Until = []byte(page.items[len(page.items)-1].Key)
	next.Last = []byte(part[len(part)-1].place.key)
	next.Changed += len(part)
	return next
}

// afterPage returns the progress after the last changes of a page. If that is in a long one, it ends at Until at the latest.
func (p *updateProgress) afterPage(page *listedPage, changes int) updateProgress {
	next := *p
	next.Passed += len(page.items)
	next.Changed += changes
	if len(page.items) > 0 {
		next.After = []byte(page.items[len(page.items)-1].Key)
	}
	switch {
	case !p.isInPage():
		next.Misfits.Add(page.misfits)
		next.Complete = page.next == ""
	case page.next == "" || bytes.Equal(next.After, p.Until):
		next.After = p.Until
		next.Until = nil
		next.Last = nil
	}
	return next
}

func (p *updateProgress) encode() []byte {
	text, _ := json.Marshal(p) // its types cannot fail
	return text
}

// isInPage reports whether a long page is partly committed.
func (p *updateProgress) isInPage() bool { return len(p.Until) > 0 }

// boundAfter returns the bound that follows a key, and no bound for none.
func boundAfter(key []byte) string {
	if len(key) == 0 {
		return ""
	}
	return string(key) + "\x00"
}

// identify checks the options, and returns the hash by which a progress key knows its change. Error: ErrInvalid.
func (o *UpdateAllOptions) identify(space keySpace) (string, error) {
	if err := o.check(space); err != nil {
		return "", err
	}
	filters, err := encodeFilters(o.Where, o.OnMisfits)
	if err != nil {
		return "", err
	}
	where, err := encodeJSON(append([]api.Filter{}, filters...))
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%d:%s%s%s", len(o.Prefix), o.Prefix, where, o.Change))), err
}

// load reads the progress key, and goes to its position if somebody has changed it.
func (u *updater) load(ctx context.Context) error {
	key := u.opts.ProgressKey
	item, err := u.get(ctx, key)
	switch {
	case err != nil || item.Version == 0 && u.stored == nil:
		return err
	case item.Version == 0:
		const text = "%w: the progress key was deleted while the change ran. Repeating the change would begin again, " +
			"so give it a filter that selects only unchanged records"
		return u.failed(key, fmt.Errorf(text, ErrInvalid))
	case bytes.Equal(item.Value, u.stored) && u.stored != nil:
		return nil
	}
	var found updateProgress
	if json.Unmarshal(item.Value, &found) != nil || found.Change != u.at.Change {
		const text = "%w: the progress key belongs to another change, or to other data. " +
			"To continue a change, repeat it exactly. For a new change, give a new progress key"
		return u.failed(key, fmt.Errorf(text, ErrInvalid))
	}
	u.at = found
	u.cursor = ""
	u.stored = item.Value
	return nil
}

// newReporter counts the records that are left, and returns the function that calls UpdateAllOptions.Progress.
func (u *updater) newReporter(ctx context.Context) (report func()) {
	if u.opts.Progress == nil || u.at.Complete {
		return func() {}
	}
	rest := TotalsOptions{Prefix: u.opts.Prefix, Start: boundAfter(u.at.After), Where: u.opts.Where, OnMisfits: api.MisfitsReport, Timeout: api.MaxTimeout}
	totals, countErr := u.c.totals(ctx, opUpdateAll, &rest)
	began := time.Now()
	return func() {
		status := u.status()
		passed := u.at.Passed - u.first.Passed
		switch {
		case u.at.Complete:
		case countErr != nil || passed <= 0:
			status.Left = -1
			status.TimeLeft = -1
		default:
			status.Left = max(int(totals.Groups[0].Count)-passed, 0)
			status.TimeLeft = time.Since(began) / time.Duration(passed) * time.Duration(status.Left)
		}
		u.opts.Progress(status)
	}
}
