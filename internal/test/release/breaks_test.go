package release_test

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/ringkv/ringkv/internal/test/release"
)

func TestBreakNeedsItsUpgradeStep(t *testing.T) {
	const changelog = "## 2.0.0 (unreleased)\n\n- Use the\n  new flag.\n\n## 1.0.0, commit `" + release.Latest + "`\n\n- An old step.\n"
	for _, c := range []struct {
		name, line string
		want       []release.Break
		refusal    string
	}{
		{name: "a comment", line: "# nothing"},
		{name: "a command", line: `commands.txt "get --old" # Use the new flag.`,
			want: []release.Break{{File: "commands.txt", Thing: "get --old"}}},
		{name: "an example", line: `README.md "say(\"a\") # b\n" "" # Use the new flag.`,
			want: []release.Break{{File: "README.md", Thing: "say(\"a\") # b\n"}}},
		{name: "no step", line: `commands.txt "get --old"`, refusal: "want FILE"},
		{name: "no thing", line: `commands.txt "" # Use the new flag.`, refusal: "want FILE"},
		{name: "an example without a replacement", line: `README.md "--old" # Use the new flag.`, refusal: "want FILE"},
		{name: "a record with a replacement", line: `openapi.yaml "a" "b" # Use the new flag.`, refusal: "want FILE"},
		{name: "an unknown step", line: `commands.txt "get --old" # Do without.`, refusal: "lacks the upgrade step"},
		{name: "the step of another release", line: `commands.txt "get --old" # An old step.`, refusal: "lacks the upgrade step"},
	} {
		got, err := release.Breaks(fstest.MapFS{"CHANGELOG.md": {Data: []byte(changelog)}, release.BreaksFile: {Data: []byte(c.line)}})
		if !slices.Equal(got, c.want) || (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: got %q and %v, want %q and the refusal %q", c.name, got, err, c.want, c.refusal)
		}
	}
}
