package systemtest

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/freeport"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/testlog"
)

// manualCluster is a "ringkv dev", and the surroundings in which its reader types commands.
type manualCluster struct {
	welcome string
	dir     string // the reader's directory
	env     []string
	actual  []string // pairs of an address or a pid in the pages and that of this cluster
}

var devPIDs = regexp.MustCompile(`(?m)^  n\d +http\S+ +pid (\d+)`)

func startManualCluster(t *testing.T) *manualCluster {
	httpPort, redisPort := portsInARow(t, 3), portsInARow(t, 3)
	var out testlog.Log
	dev := exec.Command(fleet.Binary(t), "dev", "--restart=false",
		"--redis-port", strconv.Itoa(redisPort), "--http-port", strconv.Itoa(httpPort),
		"--peer-port", strconv.Itoa(portsInARow(t, 3)), "--gossip-port", strconv.Itoa(portsInARow(t, 3)))
	dev.Stdout, dev.Stderr = &out, &out
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = dev.Process.Signal(syscall.SIGINT)
		if err := dev.Wait(); err != nil || t.Failed() {
			t.Errorf("dev ended with %v:\n%s", err, fleet.Tail(out.String(), 30))
		}
	})
	(&fleet.Fleet{T: t}).Eventually("the cluster is up", func() bool { return strings.Contains(out.String(), "Ctrl-C stops all nodes") })

	m := &manualCluster{welcome: out.String(), dir: t.TempDir()}
	var nodes []string
	for i := range 3 {
		nodes = append(nodes, fmt.Sprintf("127.0.0.1:%d", httpPort+i))
		m.actual = append(m.actual, fmt.Sprintf("127.0.0.1:%d", 8081+i), nodes[i], fmt.Sprint("-p ", 6381+i), fmt.Sprint("-p ", redisPort+i))
	}
	standbys := []string{"9081", "9101", "9201", "7081", "7101", "7201"} // the ports of the standby, and of the one for the way back
	for i, addr := range freeport.ForTest(t, len(standbys)) {
		m.actual = append(m.actual, "127.0.0.1:"+standbys[i], addr)
	}
	python, err := filepath.Abs(checkout + "/api/python")
	bin := t.TempDir()
	// In a terminal curl shows no progress.
	if err := cmp.Or(err, os.WriteFile(filepath.Join(bin, ".curlrc"), []byte("silent\nshow-error\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	m.env = append(os.Environ(), "PATH="+filepath.Dir(fleet.Binary(t))+":"+bin+":"+os.Getenv("PATH"), "GOBIN="+bin, "CURL_HOME="+bin,
		"RINGKV_NODES="+strings.Join(nodes, ","), "PYTHONPATH="+python, "PYTHONDONTWRITEBYTECODE=1",
		"FAKETTY=1") // redis-cli then prints as in a terminal
	return m
}

// portsInARow returns the first of n free ports in a row.
func portsInARow(t *testing.T, n int) int {
	isFree := func(port int) bool {
		ln, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		return err == nil && ln.Close() == nil
	}
	for {
		_, text, _ := net.SplitHostPort(freeport.ForTest(t, 1)[0])
		first, _ := strconv.Atoi(text)
		free := 1
		for free < n && isFree(first+free) {
			free++
		}
		if free == n {
			return first
		}
	}
}

func (m *manualCluster) adapt(text string) string {
	return strings.NewReplacer(m.actual...).Replace(text)
}

// runConsole runs the commands of a block, and compares what they print with the lines below them.
func (m *manualCluster) runConsole(t *testing.T, block string) {
	exitCode := 0
	for _, step := range strings.Split("\n"+block, "\n$ ")[1:] {
		command, want := splitStep(step)
		if strings.HasPrefix(command, "ringkv dev") {
			m.learnPIDs(want)
		}
		command, want = m.adapt(command), m.adapt(want)
		want, endless := strings.CutSuffix(strings.TrimSpace(want), "^C")
		var got string
		switch {
		case strings.HasPrefix(command, "ringkv dev"):
			got = m.welcome
		case strings.HasSuffix(command, " &"):
			m.background(t, strings.TrimSuffix(command, " &"))
		case command == "echo $?":
			got, exitCode = strconv.Itoa(exitCode), 0
		case strings.HasPrefix(command, "ringkv status"), strings.HasPrefix(command, "ringkv archive status"): // a change takes some seconds
			for start := time.Now(); !sameOutput(want, got) && time.Since(start) < fleet.Patience; {
				got, exitCode = m.shell(t, command, nil)
			}
		case endless:
			got, _ = m.shell(t, command, func(got string) bool { return sameOutput(want, got) })
		default:
			got, exitCode = m.shell(t, command, nil)
		}
		if !sameOutput(want, got) || exitCode != 0 && !strings.Contains(want, "ringkv: ") {
			t.Errorf("$ %s\nended with %d, and printed\n%s\nThe page has\n%s", command, exitCode, got, want)
		}
	}
}

// splitStep returns the command of a step and its output. A command goes on while a quote is open, or after a backslash.
func splitStep(step string) (command, output string) {
	for line := range strings.Lines(step) {
		command += line
		if strings.Count(command, "'")%2 == 0 && !strings.HasSuffix(command, "\\\n") {
			break
		}
	}
	return strings.TrimSpace(command), step[len(command):]
}

// learnPIDs notes which process of this cluster each pid in a page stands for.
func (m *manualCluster) learnPIDs(page string) {
	actual := devPIDs.FindAllStringSubmatch(m.welcome, -1)
	for i, match := range devPIDs.FindAllStringSubmatch(page, -1) {
		m.actual = append(m.actual, " "+match[1], " "+actual[i][1])
	}
}

// shell runs a command. If enough is not nil, it ends the command as soon as enough accepts the output.
func (m *manualCluster) shell(t *testing.T, command string, enough func(output string) bool) (output string, exitCode int) {
	// A pid that was not replaced would be that of somebody else's process.
	if kill := regexp.MustCompile(`kill -9 (\d+)`).FindStringSubmatch(command); kill != nil && !strings.Contains(m.welcome, "pid "+kill[1]+"\n") {
		t.Fatalf("%q kills no node of this cluster", command)
	}
	var out testlog.Log
	cmd := exec.Command("bash", "-c", command)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = m.dir, m.env, &out, &out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	limit := 2 * fleet.Patience
	if strings.HasPrefix(command, "go ") {
		cmd.Dir, limit = checkout, 10*fleet.Patience // it may have to compile
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for start := time.Now(); ; {
		select {
		case <-ended:
			return out.String(), cmd.ProcessState.ExitCode()
		case <-tick.C:
		}
		if output := out.String(); enough != nil && enough(output) || time.Since(start) > limit {
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
			<-ended
			return output, -1
		}
	}
}

// background starts a command that runs until the end of the page. Its output is not compared.
func (m *manualCluster) background(t *testing.T, command string) {
	var out testlog.Log
	cmd := exec.Command("bash", "-c", "exec "+command)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = m.dir, m.env, &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil || t.Failed() {
			t.Errorf("%s ended with %v:\n%s", command, err, fleet.Tail(out.String(), 30))
		}
	})
}

// variable matches what differs between clusters: versions, fencing tokens, remaining times, and ids of transactions.
var variable = regexp.MustCompile(`(?m)(version"?[: ]|Etag: "|"token":|"ttl_ms":|^(?:put|delete|expire)\t)\d+|\b[0-9a-z]{28}\b`)

// sameOutput reports whether a command has printed what a page shows. White space does not count, and "…" stands for anything.
func sameOutput(page, printed string) bool {
	plain := func(s string) string { return strings.Join(strings.Fields(variable.ReplaceAllString(s, "$1")), "") }
	pattern := strings.ReplaceAll(regexp.QuoteMeta(plain(page)), "…", ".*")
	return regexp.MustCompile("^" + pattern + "$").MatchString(plain(printed))
}

// runPython runs the Python blocks of a page as one program. What a line prints is in its comment.
func (m *manualCluster) runPython(t *testing.T, program string) {
	if program == "" {
		return
	}
	if err := os.WriteFile(filepath.Join(m.dir, "page.py"), []byte(m.adapt(program)), 0o600); err != nil {
		t.Fatal(err)
	}
	want := ""
	for _, match := range regexp.MustCompile(`(?m)^ *print\(.*\)  # (.*)$`).FindAllStringSubmatch(program, -1) {
		want += match[1] + "\n"
	}
	command := "python3 page.py"
	if strings.Contains(program, "from opentelemetry ") { // the gate lacks that package; api/python/test_hook.py runs these lines
		command = "python3 -m py_compile page.py"
	}
	if got, exitCode := m.shell(t, command, nil); exitCode != 0 || got != want {
		t.Errorf("the Python ended with %d, and printed\n%s\nThe page has\n%s", exitCode, got, want)
	}
}
