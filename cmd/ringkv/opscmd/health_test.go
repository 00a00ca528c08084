package opscmd

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

func TestCommandsInAdviceAreNeverFolded(t *testing.T) {
	for words := range output.Width {
		text := strings.Repeat("a ", words) + `run "ringkv restore --undo", and wait.`
		got := healthText(&api.Health{Problems: []api.HealthProblem{{Steps: []api.HealthStep{{Text: text, Action: "suspend --undo"}}}}})
		if !strings.Contains(got, `"ringkv restore --undo",`) || !strings.Contains(got, "(ringkv suspend --undo)") {
			t.Fatalf("a command is folded:\n%s", got)
		}
		for line := range strings.SplitSeq(got, "\n") {
			if len(line) > output.Width {
				t.Fatalf("a line has %d characters:\n%s", len(line), got)
			}
		}
	}
}
