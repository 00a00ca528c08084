package systemtest

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/localcluster"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/freeport"
	"github.com/ringkv/ringkv/internal/test/testlog"
)

// manualCluster is a "ringkv dev", and the surroundings in which its reader types commands.
type manualCluster struct {
	welcome string
	dir     string // the reader's directory
	module  string // the directory in which the reader runs the go command
	env     []string
	actual  []string // pairs of an address or a pid in the pages and that of this cluster
	// jobs has a function that stops each command in the background, by the text of that command.
	jobs map[string]func()
}

var devPIDs = regexp.MustCompile(`(?m)^  n\d +http\S+ +pid (\d+)`)

func startManualCluster(t *testing.T) *manualCluster {
	m := &manualCluster{dir: t.TempDir()}
	httpPort, redisPort := m.mapPorts(t, 8081), m.mapPorts(t, 6381)
	var out testlog.Log
	dev := exec.Command(fleet.Binary(t), "dev", "--restart=false", "--dir", "cluster", "--ready-within", fleet.Patience.String(),
		"--redis-port", strconv.Itoa(redisPort), "--http-port", strconv.Itoa(httpPort),
		"--peer-port", strconv.Itoa(m.mapPorts(t, 7101)), "--gossip-port", strconv.Itoa(m.mapPorts(t, 7201)))
	dev.Dir = m.dir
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
	// A page may count the leaders of a node, or kill a node at once, so the leaders must have stopped moving.
	ctx, cancel := context.WithTimeout(t.Context(), fleet.Patience)
	defer cancel()
	nodes := m.adapt("127.0.0.1:8081,127.0.0.1:8082,127.0.0.1:8083")
	if err := localcluster.AwaitPlacement(ctx, client.Config{Nodes: strings.Split(nodes, ",")}); err != nil {
		t.Fatal(err)
	}

	m.welcome = out.String()
	for i := range 3 {
		m.actual = append(m.actual, fmt.Sprint("-p ", 6381+i), fmt.Sprint("-p ", redisPort+i))
	}
	for _, first := range []int{9081, 9101, 9201, 8000} { // further nodes, and the reader's own service
		m.mapPorts(t, first)
	}
	python, err := filepath.Abs(checkout + "/api/python")
	bin := t.TempDir()
	// In a terminal curl shows no progress.
	if err := cmp.Or(err, os.WriteFile(filepath.Join(bin, ".curlrc"), []byte("silent\nshow-error\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	m.env = append(os.Environ(), "PATH="+filepath.Dir(fleet.Binary(t))+":"+bin+":"+os.Getenv("PATH"), "GOBIN="+bin, "CURL_HOME="+bin,
		"RINGKV_NODES="+nodes, "PYTHONPATH="+python, "PYTHONDONTWRITEBYTECODE=1",
		"FAKETTY=1") // redis-cli then prints as in a terminal
	return m
}

// mapPorts gives free ports to the three loopback addresses of a page that begin at the port first. It returns the first free port.
func (m *manualCluster) mapPorts(t *testing.T, first int) int {
	free := portsInARow(t, 3)
	for i := range 3 {
		for _, form := range []string{"127.0.0.1:%d", `"127.0.0.1", %d`} { // Python writes an address as a pair
			m.actual = append(m.actual, fmt.Sprintf(form, first+i), fmt.Sprintf(form, free+i))
		}
	}
	return free
}

// portsInARow returns the first of n free ports in a row.
func portsInARow(t *testing.T, n int) int {
	first := freeport.Row(t, n)
	return first
}

func (m *manualCluster) adapt(text string) string {
	return strings.NewReplacer(m.actual...).Replace(text)
}

// savedFile matches the first line of a block of Python that the reader saves as a file.
var savedFile = regexp.MustCompile(`^# (\w+\.py)\n`)

// runPage saves the files of a page, and then runs its commands, its Go and its other Python.
func (m *manualCluster) runPage(t testing.TB, page string) {
	python := ""
	for _, block := range blocks(page, "python") {
		if name := savedFile.FindStringSubmatch(block); name != nil {
			m.save(t, name[1], block)
		} else {
			python += block
		}
	}
	for _, block := range blocks(page, "console") {
		m.runConsole(t, block)
	}
	m.runGo(t, blocks(page, "go"))
	m.runPython(t, python)
}

func (m *manualCluster) save(t testing.TB, name, text string) {
	if err := os.WriteFile(filepath.Join(m.dir, name), []byte(m.adapt(text)), 0o600); err != nil {
		t.Fatal(err)
	}
}

var (
	// showsState matches the commands whose output follows a change only after some seconds. The curl asks for metrics, or the
	// reader's own service.
	showsState = regexp.MustCompile(`^ringkv (status|archive status|standby status|journal list)\b|` +
		`^curl (-s )?http://[\d.:]+/(metrics|customers/\w+$)`)
	// foreignAddress matches an address of a page that was not replaced. The ports of tests have five digits.
	foreignAddress = regexp.MustCompile(`10\.0\.0\.\d|localhost|127\.0\.0\.1:\d{4}\b|redis-cli (-p \d{4}\b|[^-])`)
	assignment     = regexp.MustCompile(`^(?:export )?(\w+)=(\S*|\$\(.*\)|"[^"]*"|'[^']*')(\s+#.*)?$`)
)

// pollInterval is the pause before a command that shows a state runs again.
const pollInterval = 100 * time.Millisecond

// runConsole runs the commands of a block, and compares what they print with the lines below them. It ends the test at the first
// difference, because the later commands depend on the earlier ones.
func (m *manualCluster) runConsole(t testing.TB, block string) {
	previousExitCode := 0
	for _, step := range strings.Split("\n"+block, "\n$ ")[1:] {
		command, want := splitStep(step)
		if strings.HasPrefix(command, "ringkv dev") {
			m.learnPIDs(want)
		}
		command, want = m.adapt(command), m.adapt(want)
		want, endless := strings.CutSuffix(strings.TrimSpace(want), "^C")
		got, exitCode := "", 0
		switch {
		case strings.HasPrefix(command, "ringkv dev"):
			got = m.welcome
		case strings.HasSuffix(command, " &"):
			m.background(t, strings.TrimSuffix(command, " &"))
		case command == "echo $?":
			got = strconv.Itoa(previousExitCode)
		case strings.HasPrefix(command, "kill %?"):
			m.stopJob(t, strings.TrimPrefix(command, "kill %?"))
		case assignment.MatchString(command):
			got, exitCode = m.assign(t, command)
		case showsState.MatchString(command):
			got, exitCode = m.shell(t, command, nil)
			for start := time.Now(); !sameOutput(want, got) && time.Since(start) < fleet.Patience; {
				<-time.After(pollInterval)
				got, exitCode = m.shell(t, command, nil)
			}
		case endless:
			got, _ = m.shell(t, command, func(got string) bool { return sameOutput(want, got) })
		default:
			got, exitCode = m.shell(t, command, nil)
		}
		showsFailure := strings.Contains(want, "ringkv: ") || strings.Contains(block, step+"\n$ echo $?")
		if !sameOutput(want, got) || exitCode != 0 && !showsFailure {
			t.Fatalf("$ %s\nended with %d, and printed\n%s\nThe page has\n%s", command, exitCode, got, want)
		}
		previousExitCode = exitCode
	}
}

// assign runs a command that sets a variable, and passes that variable to all later commands.
func (m *manualCluster) assign(t testing.TB, command string) (output string, exitCode int) {
	name := assignment.FindStringSubmatch(command)[1]
	file := filepath.Join(t.TempDir(), "value")
	output, exitCode = m.shell(t, fmt.Sprintf("set -e\n%s\nprintf %%s \"$%s\" > '%s'", command, name, file), nil)
	value, err := os.ReadFile(file)
	if err != nil {
		t.Fatalf("$ %s\nended with %d, and printed\n%s", command, exitCode, output)
	}
	m.env = append(m.env, name+"="+string(value))
	return output, exitCode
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

// refuseForeignAddress ends the test if a command would reach a socket that the test has not opened.
func refuseForeignAddress(t testing.TB, command string) {
	if address := foreignAddress.FindString(command); address != "" {
		t.Fatalf("the test has no replacement for %q: use another address, or a block of sh, for\n%s", address, command)
	}
}

// shell runs a command. If enough is not nil, it ends the command as soon as enough accepts the output.
func (m *manualCluster) shell(t testing.TB, command string, enough func(output string) bool) (output string, exitCode int) {
	refuseForeignAddress(t, command)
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
		cmd.Dir, limit = m.module, 10*fleet.Patience // it may have to compile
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

// background starts a command that runs until the page stops it, or until the end of the test. Its output is not compared.
func (m *manualCluster) background(t testing.TB, command string) {
	refuseForeignAddress(t, command)
	var out testlog.Log
	cmd := exec.Command("bash", "-c", "exec "+command)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = m.dir, m.env, &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stop := sync.OnceValue(func() error {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		return cmd.Wait()
	})
	if m.jobs == nil {
		m.jobs = map[string]func(){}
	}
	m.jobs[command] = func() { _ = stop() } // the cleanup reports the error
	t.Cleanup(func() {
		err := stop()
		status, _ := cmd.ProcessState.Sys().(syscall.WaitStatus)
		if status.Signal() == syscall.SIGTERM && strings.HasPrefix(command, "python3 ") {
			err = nil // the short programs of the manual need not handle the signal
		}
		if err != nil || t.Failed() {
			t.Errorf("%s ended with %v:\n%s", command, err, fleet.Tail(out.String(), 30))
		}
	})
}

// stopJob does what "kill %?TEXT" does in the reader's shell, and waits for the end of the command.
func (m *manualCluster) stopJob(t testing.TB, text string) {
	text = strings.Trim(text, `'"`)
	commands := slices.DeleteFunc(slices.Collect(maps.Keys(m.jobs)), func(command string) bool { return !strings.Contains(command, text) })
	if len(commands) != 1 {
		t.Fatalf("%d commands in the background contain %q, want 1: %q", len(commands), text, commands)
	}
	m.jobs[commands[0]]()
	delete(m.jobs, commands[0])
}

// variable matches what differs between clusters: versions, fencing tokens, remaining times, ids of transactions, and the number of
// attempts.
var variable = regexp.MustCompile(`(?m)(version"?[: ]|Etag: "|"token":|"ttl_ms":|^(?:put|delete|expire)\t)\d+|\b[0-9a-z]{28}\b|` +
	` \(attempt \d+\)|, \d+ attempts?\b`)

// sameOutput reports whether a command has printed what a page shows. White space does not count, and "…" stands for anything.
func sameOutput(page, printed string) bool {
	plain := func(s string) string { return strings.Join(strings.Fields(variable.ReplaceAllString(s, "$1")), "") }
	pattern := strings.ReplaceAll(regexp.QuoteMeta(plain(page)), "…", ".*")
	return regexp.MustCompile("^" + pattern + "$").MatchString(plain(printed))
}

// runPython runs the Python blocks of a page as one program. What a line prints is in its comment.
func (m *manualCluster) runPython(t testing.TB, program string) {
	if program == "" {
		return
	}
	m.save(t, "page.py", program)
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
