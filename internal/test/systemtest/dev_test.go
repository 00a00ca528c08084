package systemtest

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/freeport"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestSecureDev runs "ringkv dev --secure" twice in a directory whose name needs quotes, and the commands that it prints. It shows
// that they work, and that no argument of a process has the credential.
func TestSecureDev(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), `it's "dev"`)
	port := func(addr string) string { _, port, _ := net.SplitHostPort(addr); return port }
	ports := freeport.Addrs(t, 4)
	f := &fleet.Fleet{T: t}
	for round := range 2 {
		var out testlog.Log
		dev := exec.Command(fleet.Binary(t), "dev", "--secure", "--dir", dir, "--nodes", "1", "--partitions", "1",
			"--http-port", port(ports[0]), "--peer-port", port(ports[1]), "--gossip-port", port(ports[2]), "--redis-port", port(ports[3]))
		dev.Stdout, dev.Stderr = &out, &out
		if err := dev.Start(); err != nil {
			t.Fatal(err)
		}
		f.Eventually("the cluster is up", func() bool { return strings.Contains(out.String(), "Ctrl-C stops all nodes") })
		password, err := os.ReadFile(filepath.Join(dir, "password"))
		if err != nil {
			t.Error(err)
		}
		var script []string
		for line := range strings.Lines(out.String()) {
			if command := runnable(t, line); command != "" {
				script = append(script, command)
			}
		}
		script = append(script, "ps -eo args")
		shell := exec.Command("bash", "-ec", strings.Join(script, "\n"))
		shell.Env = append(os.Environ(), "PASSWORD_FILE="+filepath.Join(dir, "password"))
		got, err := shell.CombinedOutput()
		text := strings.Replace(string(got), string(password), "", 1) // that of "cat"
		if err != nil || !strings.Contains(text, "\nhello\n") || !strings.Contains(text, "exactly once") || len(script) != 10 {
			t.Errorf("round %d: %v\n%s\nprinted\n%s", round, err, strings.Join(script, "\n"), got)
		}
		if !strings.Contains(text, `"partitions":1,`) {
			t.Errorf("round %d: the cluster has not one partition:\n%s", round, got)
		}
		if strings.Contains(text, strings.TrimSpace(string(password))) {
			t.Error("the credential is in the process list")
		}
		if err := dev.Process.Signal(syscall.SIGINT); err != nil {
			t.Error(err)
		}
		ended := time.AfterFunc(fleet.Patience, func() { _ = dev.Process.Kill() })
		if err := dev.Wait(); err != nil || !ended.Stop() {
			t.Errorf("dev ended with %v:\n%s", err, fleet.Tail(out.String(), 20))
		}
	}
}

// runnable returns the command in a line that dev printed, or "".
func runnable(t *testing.T, line string) string {
	command, indented := strings.CutPrefix(line, "  ")
	name, args, _ := strings.Cut(strings.TrimSpace(command), " ")
	switch {
	case !indented, name == "n1", name == "kill":
		return ""
	case name == "curl":
		return "curl -fsS " + args
	case name == "ringkv":
		return fleet.Binary(t) + " " + args + " --count 20"
	case strings.HasPrefix(name, "https://"): // for a browser, which sends the password like this
		return `curl -fsSk -K <(echo "user = any:$(cat "$PASSWORD_FILE")") ` + name
	}
	return name + " " + args
}
