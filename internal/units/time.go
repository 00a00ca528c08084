package units

import (
	"cmp"
	"errors"
	"regexp"
	"strings"
	"time"
)

// This file parses points in time as people, logs and databases write them. Flags and the stamps of entries both use it, so they
// accept the same forms. It guesses neither a zone nor a time of day.

// timePattern is RFC 3339, and what logs, databases and the names of an archive's files make of it. Its groups are the date, the hour, the
// minute, the seconds, an offset, and the name of a zone.
var timePattern = regexp.MustCompile(`^(\d{4}-?\d\d-?\d\d)(?:[T ]+(\d\d):?(\d\d):?(\d\d(?:[.,]\d+)?)? *([+-]\d\d(?::?\d\d)?)? *([A-Z]*))?$`)

const timeExamples = "2030-01-31T14:05:00Z or 2030-01-31T15:05:00+01:00"

// Time reads a time with its zone. others names the other forms that the caller takes, for the error about a text that is no time.
func Time(text, others string) (time.Time, error) {
	m := timePattern.FindStringSubmatch(strings.ToUpper(strings.TrimSpace(text)))
	if m == nil {
		return time.Time{}, errors.New("must be " + others + ", or a time with its zone, such as " + timeExamples)
	}
	date, hour, minute, seconds := strings.ReplaceAll(m[1], "-", ""), m[2], m[3], cmp.Or(m[4], "00")
	offset, zone := strings.ReplaceAll(m[5], ":", ""), m[6]
	switch {
	case hour == "":
		return time.Time{}, errors.New("has no time of day: write it with its zone, such as " + timeExamples)
	case zone == "AM" || zone == "PM": // behind an offset it would pass as the name of the zone
		return time.Time{}, errors.New("has AM or PM: write the hour from 00 to 23, and the zone, like " + timeExamples)
	case offset == "" && (zone == "Z" || zone == "UTC" || zone == "GMT"):
		offset = "+00"
	case offset == "": // names such as CST and IST stand for several zones
		return time.Time{}, errors.New("has no zone as Z for UTC or as an offset: write it like " + timeExamples)
	}
	t, err := time.Parse("20060102150405-0700", date+hour+minute+seconds+(offset + "00")[:5])
	if err != nil {
		return time.Time{}, errors.New("there is no such date or time: the order is year, month, day")
	}
	return t, nil
}
