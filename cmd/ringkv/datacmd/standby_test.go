package datacmd

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func TestPromotionThatLacksArchivedWritesExitsWith4(t *testing.T) {
	var stdout strings.Builder
	a := &app{App: &cli.App{Stdout: &stdout}}
	err := a.printPromoted(archive.Promoted{Unloadable: errors.New("a gap")}, false)
	if err == nil || cli.ExitCode(err) != cli.ExitCondition || !strings.Contains(stdout.String(), "promoted with") {
		t.Errorf("the command prints %q, and ends with %v", &stdout, err)
	}
}
