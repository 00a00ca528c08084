package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyCompleteTestsAreLeftOut(t *testing.T) {
	var events strings.Builder
	for _, line := range []string{
		"a TestQuick run pass", "a TestQuick/case run pass", "a FuzzSeeds run pass",
		"a TestLong run skip", "a TestFails run fail", "a TestCrashes run",
		"a TestSized run attr pass",
		"a TestSizedCase run pass", "a TestSizedCase/case run attr pass",
		"a TestLongCase run pass", "a TestLongCase/case run skip",
		"a TestInBoth run pass", "b TestInBoth run skip",
		"other TestElsewhere run pass", "other TestQuick run skip",
	} {
		words := strings.Fields(line)
		for _, action := range words[2:] {
			fmt.Fprintf(&events, `{"Package":%q,"Test":%q,"Action":%q,"Key":%q}`+"\n", words[0], words[1], action, sized)
		}
	}
	for packages, want := range map[string]string{"a b": "^(FuzzSeeds|TestQuick)$\n", "b": ""} {
		var out strings.Builder
		if err := printComplete(strings.NewReader(events.String()), &out, strings.Fields(packages)); err != nil || out.String() != want {
			t.Errorf("packages %s: %q, %v; want %q", packages, &out, err, want)
		}
	}
}
