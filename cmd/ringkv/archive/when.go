package archive

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/internal/units"
)

// When selects a moment. The zero value is the latest.
type When struct {
	number *uint64
	time   *time.Time
	isAge  bool // time was counted back from now
}

// At selects the last moment up to a time.
func At(t time.Time) When { return When{time: &t} }

// Ago selects the last moment up to a time that is counted back from now. See also Catalog.Resolve.
func Ago(age time.Duration) When { return When{time: new(time.Now().Add(-age)), isAge: true} }

// Number selects the last file with a number.
func Number(n uint64) When { return When{number: &n} }

// ParseWhen reads a time with its zone, "latest", or the number of a file. It guesses neither a zone nor a time of day.
func ParseWhen(text string) (When, error) {
	upper := strings.ToUpper(strings.TrimSpace(text))
	if upper == "LATEST" {
		return When{}, nil
	}
	if n, err := strconv.ParseUint(upper, 10, 64); err == nil {
		return Number(n), nil
	}
	t, err := units.Time(text, "latest, the number of a file")
	if err != nil {
		return When{}, err
	}
	return At(t), nil
}

// Resolve turns an age that ends after the last file into the latest moment, and warns. An idle cluster gets a restore point only every
// 30 s, so a short age would otherwise fail on a healthy archive. Any other w stays as it is, and so does every w if the archive has ended
// or its last file cannot be restored.
func (c *Catalog) Resolve(w When, flag string, warn func(error)) When {
	last := len(c.files) - 1
	if !w.isAge || last == none || c.Ended || !c.restorable(last) {
		return w
	}
	if !w.time.After(c.files[last].Time) || len(c.fitting(*w.time)) > 0 { // an earlier file can fit if a clock went back
		return w
	}
	warn(fmt.Errorf("%s: there is no restore point at %s, so it selects %s, the last one", flag, FormatTime(*w.time), describe(c.files[last])))
	return When{}
}

// find returns the file of a moment. Its errors advise a value for flag. Errors: ErrNoMoment.
func (c *Catalog) find(w When, flag string) (int, error) {
	switch {
	case len(c.files) == 0:
		return none, fmt.Errorf("%w: the archive's first full backup is not complete", ErrNoMoment)
	case w.time != nil:
		return c.findTime(*w.time, flag)
	}
	for i := len(c.files) - 1; i >= 0; i-- {
		switch {
		case w.number != nil && c.files[i].Number != *w.number:
		case c.restorable(i):
			return i, nil
		default:
			return none, c.gapBefore(i)
		}
	}
	return none, fmt.Errorf("%w: no file has the number %d. %s", ErrNoMoment, *w.number, c.offer())
}

// gapBefore says why file i cannot be restored. It names the first file behind the gap, which may be thousands of files before i.
func (c *Catalog) gapBefore(i int) error {
	for i > 0 && !c.restorable(i-1) {
		i--
	}
	if c.isFirstAfterEnd(i) {
		return fmt.Errorf("%w: %s was added after the cluster's history had gone back, as %s records. %s",
			ErrNoMoment, c.files[i].named().Name, endedName, c.offer())
	}
	return fmt.Errorf("%w: a file before %s is missing, or its full backup is not complete: look for a name that begins with %012d. %s",
		ErrNoMoment, c.files[i].named().Name, c.files[i].After, c.offer())
}

// fitting returns the last restore point up to t in each span that has t. There are several if a clock went back.
func (c *Catalog) fitting(t time.Time) (found []int) {
	for i, f := range c.files {
		fits := f.Time.Equal(t)
		if next := i + 1; next < len(c.files) && c.links[next].continues {
			fits = !t.Before(f.Time) && t.Before(c.files[next].Time)
		}
		if fits && c.restorable(i) {
			found = append(found, i)
		}
	}
	return found
}

// around returns the nearest restore points before and after t. Either may be none.
func (c *Catalog) around(t time.Time) (previous, next int) {
	previous, next = none, none
	for i, f := range c.files {
		switch {
		case !c.restorable(i):
		case f.Time.Before(t) && (previous == none || !f.Time.Before(c.files[previous].Time)):
			previous = i
		case f.Time.After(t) && (next == none || f.Time.Before(c.files[next].Time)):
			next = i
		}
	}
	return previous, next
}

// findTime returns the one file that fits t.
func (c *Catalog) findTime(t time.Time, flag string) (int, error) {
	found := c.fitting(t)
	switch len(found) {
	case 0:
		return none, fmt.Errorf("%w: %s is outside the archive's time windows. %s", ErrNoMoment, FormatTime(t), c.offerNear(t, flag))
	case 1:
		return found[0], nil
	}
	var numbers []string
	for _, i := range found {
		numbers = append(numbers, strconv.FormatUint(c.files[i].Number, 10))
	}
	return none, fmt.Errorf("%w: %s fits the files with the numbers %s, because a clock went back. Give %s one of these numbers",
		ErrNoMoment, FormatTime(t), strings.Join(numbers, ", "), flag)
}

// offerNear names the moments on both sides of a time between two spans. For any other time it says what can be restored.
func (c *Catalog) offerNear(t time.Time, flag string) string {
	previous, next := c.around(t)
	if previous == none || next == none {
		return c.offer()
	}
	return fmt.Sprintf("There is no restore point between %s and %s: give %s one of these",
		FormatTime(c.files[previous].Time), FormatTime(c.files[next].Time), flag)
}

// offer says what can be restored.
func (c *Catalog) offer() string {
	const most = 5
	spans := c.Spans()
	if len(spans) == 0 {
		return "The archive has no complete full backup"
	}
	var texts []string
	for _, s := range spans[max(0, len(spans)-most):] {
		texts = append(texts, "from "+FormatTime(s.From)+" to "+FormatTime(s.To))
	}
	if len(spans) > most {
		texts = append(texts, `and earlier, as "ringkv archive status" shows`)
	}
	return "The archive can restore " + strings.Join(texts, ", ")
}
