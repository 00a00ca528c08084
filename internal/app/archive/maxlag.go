package archive

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"sort"
	"strconv"
	"strings"
	"time"
)

// lagRecord states the --max-lag of the files from one on, up to the next record. It is stored as the name of an empty file, so a listing
// shows the spans without the key.
type lagRecord struct {
	maxLag time.Duration
	from   File // only Number and Time
}

var lagPattern = regexp.MustCompile(`^max-lag-([^-]+)-from-(\d+)-(.+)$`)

func (r lagRecord) name() string {
	return fmt.Sprintf("max-lag-%v-from-%012d-%s", r.maxLag, r.from.Number, r.from.Time.Format(nameTime))
}

func parseLagRecord(name string) (lagRecord, bool) {
	m := lagPattern.FindStringSubmatch(name)
	if m == nil {
		return lagRecord{}, false
	}
	maxLag, badLag := time.ParseDuration(m[1])
	number, badNumber := strconv.ParseUint(m[2], 10, 64)
	at, badTime := time.Parse(nameTime, m[3])
	return lagRecord{maxLag, File{Number: number, Time: at}}, cmp.Or(badLag, badNumber, badTime) == nil
}

// followsOutage reports whether the step to file i is more than twice that file's --max-lag. Without a record, no step is an outage.
func (c *Catalog) followsOutage(i int) bool {
	f := c.files[i]
	n := sort.Search(len(c.lags), func(k int) bool { return compareCuts(c.lags[k].from, f) > 0 })
	return n > 0 && f.Time.Sub(c.files[i-1].Time)/2 > c.lags[n-1].maxLag
}

// lastMaxLag returns the --max-lag that is recorded for new files, 0 if there is none.
func (c *Catalog) lastMaxLag() time.Duration {
	if len(c.lags) == 0 {
		return 0
	}
	return c.lags[len(c.lags)-1].maxLag
}

// recordMaxLag records --max-lag for the files from first on, unless the newest record has that value. So restarts add no records, and
// none needs pruning.
func (w *writer) recordMaxLag(ctx context.Context, first File) error {
	if w.recordedLag == w.MaxLag {
		return nil
	}
	empty, err := w.archive.cipher.encrypt(strings.NewReader(""))
	if err != nil {
		return err
	}
	if _, err := readLabel(ctx, w.Target); err != nil { // the record must not land in the mount point of a missing disk
		return err
	}
	name := lagRecord{w.MaxLag, first}.name()
	if err := w.Target.Put(ctx, name, empty, 0); err != nil {
		return targetError{fmt.Errorf("store %s in %v: %w", name, w.Target, err)}
	}
	w.recordedLag = w.MaxLag
	return nil
}
