package keycmd

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/internal/units"
)

// singleFlag is a text that must not be given twice. A command would otherwise ignore the first group or journal in silence.
func singleFlag(value *string, form string) *stepFlag {
	return &stepFlag{form: form, set: func(text string) error {
		if *value != "" {
			return errors.New("the flag is given twice: run the command once for each")
		}
		*value = text
		return nil
	}}
}

// numberFlag is a decimal number, so it also takes the 19 digits in the key of an entry.
func numberFlag(value *int64, least int64) *stepFlag {
	return &stepFlag{form: "N", set: func(text string) (err error) {
		*value, err = strconv.ParseInt(text, 10, 64)
		if err != nil || *value < least {
			return fmt.Errorf("want a whole number from %d on, such as 42", least)
		}
		return nil
	}}
}

func timeFlag(value *time.Time, parse func(text string, now time.Time) (time.Time, error)) *stepFlag {
	return &stepFlag{form: "TIME", set: func(text string) (err error) {
		*value, err = parse(strings.TrimSpace(text), time.Now())
		return err
	}}
}

// parseSince parses what "archive history" takes for a time. A date means 00:00 UTC.
func parseSince(text string, now time.Time) (time.Time, error) {
	if day, err := time.Parse(time.DateOnly, text); err == nil {
		return day, nil
	}
	return parseAgeOrTime(text, now, "a duration such as 24h, a date")
}

// parseOlderThan takes no date, because a guessed zone could delete entries early. It refuses a time that would select every entry.
func parseOlderThan(text string, now time.Time) (time.Time, error) {
	t, err := parseAgeOrTime(text, now, "a duration such as 90d")
	if err == nil && !t.Before(now) {
		return t, errors.New("is not in the past, so every entry would count as old. For that, trim with --keep 1, or delete without an age")
	}
	return t, err
}

// parseAgeOrTime parses a duration, which counts back from now, or a time with its zone. others is for the error of units.Time.
func parseAgeOrTime(text string, now time.Time, others string) (time.Time, error) {
	age, err := units.Duration(text)
	switch {
	case err != nil:
		return units.Time(text, others)
	case age < 0:
		return time.Time{}, errors.New("a duration counts back from now: write it without a sign")
	}
	return now.Add(-age), nil
}

// checkStamp requires --stamp together with the flag that has a time.
func checkStamp(cmd *cobra.Command, flag string) error {
	if countGiven(cmd, flag, "stamp") != 1 {
		return nil
	}
	return fmt.Errorf("--%s and --stamp need each other: --stamp names the member that has the time of an entry, as in --stamp at", flag)
}

// countGiven returns how many of these flags the command line has.
func countGiven(cmd *cobra.Command, flags ...string) (n int) {
	for _, flag := range flags {
		if cmd.Flags().Changed(flag) {
			n++
		}
	}
	return n
}
