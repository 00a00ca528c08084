package systemtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// A command fails if the disk fails to sync the directory of its file. It succeeds on a file system that has no such sync.
func TestFailedSyncOfADirectory(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	if _, err := exec.LookPath("strace"); err != nil {
		t.Skip("needs strace")
	}
	node := filepath.Join(t.TempDir(), "node")
	unpack(t, filepath.Join(releasedDir, "ad9cd391", "stopped.tar.gz"), node)
	for _, command := range [][]string{{"secret"}, {"salvage", node, "-o"}} { // salvage writes its file as backup does
		for errno, want := range map[string]int{"EIO": 1, "EINVAL": 0} {
			dir := t.TempDir()
			cmd := exec.Command("strace", "-f", "-o", os.DevNull, "-P", dir, "-e", "inject=fsync:error="+errno, fleet.Binary(t))
			cmd.Args = append(append(cmd.Args, command...), filepath.Join(dir, "file"))
			out, _ := cmd.CombinedOutput()
			if code := cmd.ProcessState.ExitCode(); code != want || want != 0 && !strings.Contains(string(out), "input/output error") {
				t.Errorf("%s with %s: exit code %d, want %d\n%s", command[0], errno, code, want, out)
			}
		}
	}
}
