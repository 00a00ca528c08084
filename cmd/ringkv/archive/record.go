package archive

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// The flags that a target records.
const (
	maxLagFlag = "max-lag"
	keepFlag   = "keep"
)

// record states the value of a flag from one file on, up to the next record of that flag. It is stored as the name of an empty file, so a
// listing shows it without the key.
type record struct {
	flag  string
	value time.Duration
	from  File // only Number and Time
}

var recordPattern = regexp.MustCompile(`^(max-lag|keep)-([^-]+)-from-(\d+)-(.+)$`)

func (r record) name() string {
	return fmt.Sprintf("%s-%v-from-%012d-%s", r.flag, r.value, r.from.Number, r.from.Time.UTC().Format(nameTime))
}

func parseRecord(name string) (record, bool) {
	m := recordPattern.FindStringSubmatch(name)
	if m == nil {
		return record{}, false
	}
	value, badValue := time.ParseDuration(m[2])
	number, badNumber := strconv.ParseUint(m[3], 10, 64)
	at, badTime := time.Parse(nameTime, m[4])
	return record{m[1], value, File{Number: number, Time: at}}, cmp.Or(badValue, badNumber, badTime) == nil
}

func compareRecords(a, b record) int {
	return cmp.Or(compareCuts(a.from, b.from), cmp.Compare(a.value, b.value))
}

// recorded returns, by flag, the values that are recorded for new files.
func (c *Catalog) recorded() map[string]time.Duration {
	values := map[string]time.Duration{}
	for _, records := range [][]record{c.lags, c.keeps} {
		for _, r := range records {
			values[r.flag] = r.value
		}
	}
	return values
}

// recordFlags records the flags for the files from first on, unless the newest records have these values. So restarts add no records, and
// none needs pruning.
func (w *writer) recordFlags(ctx context.Context, first File) error {
	records := []record{{maxLagFlag, w.MaxLag, first}}
	if !w.KeepIsDefault {
		records = append(records, record{keepFlag, w.Keep, first})
	}
	for _, r := range records {
		if value, ok := w.recorded[r.flag]; ok && value == r.value {
			continue
		}
		if err := w.archive.storeRecord(ctx, r); err != nil {
			return err
		}
		w.recorded[r.flag] = r.value
	}
	return nil
}

func (a *Archive) storeRecord(ctx context.Context, r record) error {
	empty, err := a.cipher.encrypt(strings.NewReader(""))
	if err != nil {
		return err
	}
	if _, err := readLabel(ctx, a.target); err != nil { // the record must not land in the mount point of a missing disk
		return err
	}
	if err := a.target.Put(ctx, r.name(), empty, 0); err != nil {
		return targetError{fmt.Errorf("store %s in %v: %w", r.name(), a.target, err)}
	}
	return nil
}
