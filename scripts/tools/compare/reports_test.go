package main

import (
	"slices"
	"testing"

	"github.com/ringkv/ringkv/api/client"
)

func TestGroupLinesHaveTheFormatOfPsql(t *testing.T) {
	sums := []client.FieldTotal{{Count: 2, Sum: "3.5", Min: "1", Max: "2.5"}}
	got := groupLines([]client.TotalsGroup{{By: []any{"dhl", "lost"}, Count: 2, Of: sums}, {Count: 7}})
	if want := []string{"dhl|lost|2|3.5|1|2.5", "7"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReportsMustEqualTheFirstAnswer(t *testing.T) {
	var want []string
	for _, c := range []struct {
		name   string
		answer []string
		equal  bool
	}{
		{"the first", []string{"a|1", "b|2"}, true},
		{"another order", []string{"b|2", "a|1"}, true},
		{"another sum", []string{"a|1", "b|3"}, false},
		{"a missing group", []string{"a|1"}, false},
		{"no group", nil, false},
	} {
		_, err := requireEqual(func() ([]string, error) { return c.answer, nil }, &want)()
		if (err == nil) != c.equal {
			t.Errorf("%s: got the error %v, want equal: %t", c.name, err, c.equal)
		}
	}
}
