package rules

import (
	"regexp"
	"strings"
	"testing"
)

var (
	rangeDelete = regexp.MustCompile(`(?i)delete[-_ ]?range|range[- ]delet|delet\w* (a|the|its) range|\b(by|with) a range|DeleteFirst|delete --prefix`)
	trimming    = regexp.MustCompile(`(?i)\btrim(s|ming)?\b|old\w* entries|retention|EntryKey|%019d|\b0\d{18}\b`)
)

// adviceToTrimByRange returns the first paragraph or row of a table that combines a range delete with the trimming of a journal.
func adviceToTrimByRange(page string) string {
	for _, part := range regexp.MustCompile(`\n\n|\n[|-] `).Split(page, -1) {
		part = strings.Join(strings.Fields(strings.ReplaceAll(part, "`", "")), " ")
		if rangeDelete.MatchString(part) && trimming.MatchString(part) {
			return part
		}
	}
	return ""
}

// A range respects no consumer, and a bound without its zeros selects the whole journal.
func TestNoPageTrimsByARange(t *testing.T) {
	for _, name := range userPages(t) {
		if advice := adviceToTrimByRange(readPage(t, name)); advice != "" && name != changelog {
			t.Errorf("%s must advise \"ringkv journal trim\" or Trim instead of: %s", name, advice)
		}
	}
}

func TestFindAdviceToTrimByRange(t *testing.T) {
	for page, want := range map[string]bool{
		"To trim a journal, delete a\nrange of `KEY/`, and keep the counter.":        true,
		"A range `delete` of `KEY/` trims.":                                          true,
		"$ ringkv txn --delete-range 'log/{a}/,end=log/{a}/0000000000000002100'":     true,
		"t.DeleteRange(client.Range{End: client.EntryKey(key, 9)})":                  true,
		"`delete_range` removes a journal's oldest entries.":                         true,
		"A range `delete` must not overlap the journal.\n\n`journal trim` trims it.": false,
	} {
		if got := adviceToTrimByRange(page) != ""; got != want {
			t.Errorf("%q: found %v, want %v", page, got, want)
		}
	}
}
