package datacmd

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/units"
)

// timeForms says which forms of a time a command takes. Each value includes those before it.
type timeForms int

const (
	// exactTimes are for a restore. It may have to be run again, and a duration would then select another restore point.
	exactTimes timeForms = iota
	// durations count back from now.
	durations
	// dates mean 00:00 UTC. That guesses a zone, which does no harm only where people read the result.
	dates
)

// parse returns the restore point that the value of a flag selects.
func (forms timeForms) parse(flag, text string) (archive.When, error) {
	when, err := archive.ParseWhen(text)
	if err != nil && forms >= durations {
		when, err = forms.parseShort(strings.TrimSpace(text), err)
	}
	if err != nil {
		return when, fmt.Errorf("%s %q: %w", flag, text, err)
	}
	return when, nil
}

// parseShort parses a duration or a date. inexact says why the text is none of the exactTimes.
func (forms timeForms) parseShort(text string, inexact error) (archive.When, error) {
	if day, err := time.Parse(time.DateOnly, text); err == nil && forms >= dates {
		return archive.At(day), nil
	}
	age, err := units.Duration(text)
	switch {
	case err == nil && age < 0:
		return archive.When{}, errors.New("a duration counts back from now: write it without a sign")
	case err == nil:
		return archive.Ago(age), nil
	case forms >= dates:
		return archive.When{}, fmt.Errorf("%w. A duration such as 24h and a date such as 2030-01-31 work too", inexact)
	}
	return archive.When{}, fmt.Errorf("%w. A duration such as 24h works too", inexact)
}
