package archive

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"sort"
	"strconv"
	"time"
)

// File is a full backup or a file of changes, as its name describes it.
type File struct {
	Name   string
	Number uint64    // of its position
	After  uint64    // the number since which it has the changes; 0 in a full backup
	Time   time.Time // nothing in it was sent later, by the archiver's clock
	Full   bool
	Size   int64 // as stored
}

const nameTime = "20060102T150405.000Z"

var namePattern = regexp.MustCompile(`^\d{4}-\d\d-\d\d/(\d+)-(\d+)-(\d{8}T\d{6}\.\d{3}Z)\.(backup|changes)$`)

// newFile names a file. It rounds the time up.
func newFile(number, after uint64, now time.Time, full bool) File {
	f := File{Number: number, After: after, Full: full, Time: now.UTC().Add(time.Millisecond - 1).Truncate(time.Millisecond)}
	middle, kind := fmt.Sprintf("%012d", after), "changes"
	if full {
		middle, kind = "0", "backup"
	}
	f.Name = fmt.Sprintf("%s-%s-%s.%s", namePrefix(f), middle, f.Time.Format(nameTime), kind)
	return f
}

// namePrefix returns the folder and the number with which a file's name begins.
func namePrefix(f File) string {
	return fmt.Sprintf("%s/%012d", f.Time.Format(time.DateOnly), f.Number)
}

func parseName(name string) (File, bool) {
	m := namePattern.FindStringSubmatch(name)
	if m == nil {
		return File{}, false
	}
	number, badNumber := strconv.ParseUint(m[1], 10, 64)
	after, badAfter := strconv.ParseUint(m[2], 10, 64)
	at, badTime := time.Parse(nameTime, m[3])
	f := File{Name: name, Number: number, After: after, Time: at, Full: m[4] == "backup"}
	return f, cmp.Or(badNumber, badAfter, badTime) == nil && after <= number && (!f.Full || after == 0)
}

// IsFileName reports whether a name, without its folder, is one that an archiver gives.
func IsFileName(name string) bool { return namePattern.MatchString("0000-00-00/" + name) }

// compareCuts orders files by the cluster's history. An idle cluster keeps its number, so then the time decides.
func compareCuts(a, b File) int {
	return cmp.Or(cmp.Compare(a.Number, b.Number), a.Time.Compare(b.Time))
}

// FormatTime writes a time as --at takes it.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// Span is a time in which the archive has lost no change, and has had no outage. Its ends are moments.
type Span struct{ From, To time.Time }

// Catalog is what the names of the files show.
type Catalog struct {
	Ignored []string // names that end like those of the archive's files, but do not have their form
	Ended   bool     // an archiver has seen the cluster's history go back

	files      []File   // the oldest first
	links      []link   // by file
	lags       []record // of --max-lag, the oldest first
	keeps      []record // of --keep, the oldest first
	lastNumber uint64   // at the archive's end; 0 without an end, or if its record is damaged
	listed     int      // names that the target has reported, of whatever kind
}

// link says how a file is restored.
type link struct {
	base      int  // the full backup at which its chain ends; none if it cannot be restored
	before    int  // the next file of its chain; none for a full backup
	continues bool // it is in the span of the file before it
}

const none = -1

// linkChains finds the shortest chain of each file. A file applies to any state with a number from its After to its Number.
func (c *Catalog) linkChains() {
	c.links = make([]link, len(c.files))
	var restorable []int // since the last full backup, which is the first of them
	for i, f := range c.files {
		if c.isFirstAfterEnd(i) {
			restorable = nil
		}
		k := sort.Search(len(restorable), func(k int) bool { return c.files[restorable[k]].Number >= f.After })
		switch {
		case f.Full:
			c.links[i], restorable = link{base: i, before: none}, append(restorable[:0], i)
		case k < len(restorable):
			c.links[i], restorable = link{base: restorable[0], before: restorable[k]}, append(restorable, i)
		default:
			c.links[i] = link{base: none, before: none}
		}
	}
}

// linkSpans ends a span at a file that cannot be restored, at an outage, where the clock went back, and before a full backup that no
// changes lead to.
func (c *Catalog) linkSpans() {
	reach := uint64(math.MaxUint64) // the lowest number since which a file from i on has the changes
	for i := len(c.files) - 1; i > 0; i-- {
		f, before := &c.files[i], &c.files[i-1]
		if reach = min(reach, f.Number); !f.Full {
			reach = min(reach, f.After)
		}
		c.links[i].continues = c.restorable(i) && c.restorable(i-1) && reach <= before.Number && !f.Time.Before(before.Time) && !c.followsOutage(i)
	}
}

func (c *Catalog) restorable(i int) bool { return c.links[i].base != none }

// lastRestorable returns the newest file that can be restored, or none.
func (c *Catalog) lastRestorable() int {
	i := len(c.files) - 1
	for i > none && !c.restorable(i) {
		i--
	}
	return i
}

// chain returns the files that restore file i, the newest first.
func (c *Catalog) chain(i int) (files []File) {
	for ; i != none; i = c.links[i].before {
		files = append(files, c.files[i])
	}
	return files
}

// Spans returns the times that can be restored, in the order of the cluster's history. They overlap if a clock went back.
func (c *Catalog) Spans() (spans []Span) {
	for i, f := range c.files {
		if c.links[i].continues {
			spans[len(spans)-1].To = f.Time
		} else if c.restorable(i) {
			spans = append(spans, Span{f.Time, f.Time})
		}
	}
	return spans
}

// Totals counts the files of an archive.
type Totals struct {
	Full, Changes int
	Unrestorable  int // files of changes that no chain leads to
	Bytes         int64
}

// Totals counts the files.
func (c *Catalog) Totals() (t Totals) {
	for i, f := range c.files {
		if t.Bytes += f.Size; f.Full {
			t.Full++
		} else if t.Changes++; !c.restorable(i) {
			t.Unrestorable++
		}
	}
	return t
}
