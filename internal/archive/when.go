package archive

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// When selects a moment. The zero value is the latest.
type When struct {
	number *uint64
	time   *time.Time
}

// At selects the last moment up to a time.
func At(t time.Time) When { return When{time: &t} }

// Number selects the last file with a number.
func Number(n uint64) When { return When{number: &n} }

// ParseWhen reads a time in RFC 3339, "latest", or the number of a file.
func ParseWhen(text string) (When, error) {
	upper := strings.ToUpper(strings.TrimSpace(text))
	if upper == "LATEST" {
		return When{}, nil
	}
	if n, err := strconv.ParseUint(upper, 10, 64); err == nil {
		return Number(n), nil
	}
	if t, err := time.Parse(time.RFC3339, strings.Replace(upper, " ", "T", 1)); err == nil {
		return At(t), nil
	}
	return When{}, errors.New("must be latest, the number of a file, or a time with its zone, such as 2030-01-31T14:05:00Z or 2030-01-31T15:05:00+01:00")
}

// find returns the file of a moment. Errors: ErrNoMoment.
func (c *Catalog) find(w When) (int, error) {
	switch {
	case len(c.files) == 0:
		return none, fmt.Errorf("%w: the archive's first full backup is not complete", ErrNoMoment)
	case w.time != nil:
		return c.findTime(*w.time)
	}
	for i := len(c.files) - 1; i >= 0; i-- {
		switch {
		case w.number != nil && c.files[i].Number != *w.number:
		case c.restorable(i):
			return i, nil
		default:
			return none, fmt.Errorf("%w: a file before %s is missing, or its full backup is not complete. %s", ErrNoMoment, c.files[i].Name, c.offer())
		}
	}
	return none, fmt.Errorf("%w: no file has the number %d. %s", ErrNoMoment, *w.number, c.offer())
}

// findTime finds the last file up to t in each span that has t.
func (c *Catalog) findTime(t time.Time) (int, error) {
	found, numbers := none, []string(nil)
	for i, f := range c.files {
		fits := f.Time.Equal(t)
		if next := i + 1; next < len(c.files) && c.links[next].continues {
			fits = !t.Before(f.Time) && t.Before(c.files[next].Time)
		}
		if fits && c.restorable(i) {
			found, numbers = i, append(numbers, strconv.FormatUint(f.Number, 10))
		}
	}
	switch len(numbers) {
	case 0:
		return none, fmt.Errorf("%w: %s is outside the archive's spans. %s", ErrNoMoment, FormatTime(t), c.offer())
	case 1:
		return found, nil
	}
	return none, fmt.Errorf("%w: %s fits the files with the numbers %s, because a clock went back. Give --at one of these numbers",
		ErrNoMoment, FormatTime(t), strings.Join(numbers, ", "))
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
