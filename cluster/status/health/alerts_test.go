package health_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

var (
	// prohibition matches a sentence that tells what not to do.
	prohibition = regexp.MustCompile(`Do not [^.]*\.`)
	// destructive matches the steps that can delete the last copy of data, hide a fault, or let two sites take writes.
	destructive = regexp.MustCompile(`(?i)--undo|--force|--yes|\b(delete|empty|wipe|rebuild|forget|resume)\b`)
	// shrinking matches the steps that can end the protection of a partition.
	shrinking = regexp.MustCompile(`(?i)\b(drain|remove)\b`)
	checking  = regexp.MustCompile(`"ringkv (status|plan)`)
)

// faultOfFirstStep returns why a text is no safe first step, or "".
func faultOfFirstStep(text string) string {
	step := strings.TrimSpace(prohibition.ReplaceAllString(text, ""))
	shrinks, checks := shrinking.FindStringIndex(step), checking.FindStringIndex(step)
	switch {
	case !strings.HasSuffix(step, "."):
		return "there is no sentence that says what to do"
	case destructive.MatchString(step):
		return "it advises " + destructive.FindString(step)
	case shrinks != nil && (checks == nil || checks[0] > shrinks[0]):
		return `it takes a node away before "ringkv status" or "ringkv plan"`
	}
	return ""
}

// The link of an alert leads nowhere until the operator has changed it, so its own text must say what to do.
func TestEveryAlertHasASafeFirstStep(t *testing.T) {
	for _, unsafe := range []string{"", "Do not restart it.", `Run "ringkv restore --undo".`, `Drain the node, and run "ringkv status".`} {
		if faultOfFirstStep(unsafe) == "" {
			t.Errorf("%q passes for a safe first step", unsafe)
		}
	}
	text, err := os.ReadFile("../../../deploy/prometheus/ringkv.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert       string
				Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	alerts := 0
	for _, group := range file.Groups {
		for _, r := range group.Rules {
			alerts++
			if fault := faultOfFirstStep(r.Annotations["description"]); fault != "" {
				t.Errorf("the description of %s is no safe first step: %s", r.Alert, fault)
			}
		}
	}
	if want := len(problemOf) + len(onlyAlerts); alerts != want {
		t.Errorf("found %d alerts, want %d", alerts, want)
	}
}
