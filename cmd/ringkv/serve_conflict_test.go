//go:build unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/serve"
)

func TestConflictingDataEndsServeForGood(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "conflict.txt"), []byte("partition 7: the reason\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var said strings.Builder
	a := &app{App: &cli.App{Stdin: strings.NewReader(""), Stdout: &said, Stderr: &said}, start: serve.StartNode}
	code := a.main([]string{"serve", "--data-dir", dir, "--http", at(freePair()), "--peer", at(freePair()), "--gossip", at(freePair())})
	if code != cli.ExitDiverged || !strings.Contains(said.String(), "partition 7: the reason") {
		t.Errorf("exit code %d: %s", code, &said)
	}
	unit, err := os.ReadFile("../../deploy/systemd/ringkv.service")
	if !regexp.MustCompile(fmt.Sprintf(`(?m)^RestartPreventExitStatus=.*\b%d\b`, cli.ExitDiverged)).Match(unit) {
		t.Errorf("systemd would restart the node: %v", err)
	}
}
