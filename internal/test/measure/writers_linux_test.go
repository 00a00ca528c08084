package measure

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
)

var (
	writerSeconds = flag.Int("writer-seconds", 0, "how long each load of TestWritersOfOneKey lasts, such as 40; 0: it does not run")
	writersBeside = flag.String("writers-beside", "", "a commit whose nodes and clients TestWritersOfOneKey measures too, before each load")
)

// writerBuild is a cluster, and the clients of the same commit.
type writerBuild struct {
	name     string
	nodes    *fleet.Fleet
	source   string
	goWriter string
}

// TestWritersOfOneKey has 2, 8 and 32 processes update one key, in Go and in Python. It reports the total rate, the failed calls, the slowest
// call, and the commits of the least successful process as a share of the mean.
func TestWritersOfOneKey(t *testing.T) {
	if *writerSeconds == 0 {
		t.Skip("a measurement, not a test: give -writer-seconds a number, such as 40, on a quiet machine")
	}
	builds := []writerBuild{newWriterBuild(t, "today", fleet.Binary(t), "../../..")}
	if commit := *writersBeside; commit != "" {
		builds = slices.Insert(builds, 0, newWriterBuild(t, commit, fleet.BuildOf(t, commit), fleet.SourceOf(t, commit)))
	}
	for _, way := range []string{"txn", "update", "python"} {
		for _, processes := range []int{2, 8, 32} {
			t.Run(fmt.Sprint(way, "-", processes), func(t *testing.T) {
				for _, b := range builds {
					b.measure(t, way, processes)
				}
			})
		}
	}
}

func newWriterBuild(t *testing.T, name, binary, source string) writerBuild {
	t.Helper()
	b := writerBuild{name: name, nodes: fleet.New(t, 3), source: source, goWriter: filepath.Join(t.TempDir(), "writer")}
	program, err := filepath.Abs("testdata/writer/main.go")
	if err != nil {
		t.Fatal(err)
	}
	build := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-o", b.goWriter, program)
	build.Dir = source
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the writer of %s: %v\n%s", name, err, out)
	}
	b.nodes.Use(binary, 0, 1, 2)
	b.nodes.StartAll()
	return b
}

// start starts a writer, and waits until it is ready. It begins when the caller closes its input.
func (b writerBuild) start(t *testing.T, way string) (io.Closer, *bufio.Reader) {
	t.Helper()
	seconds := strconv.Itoa(*writerSeconds)
	cmd := exec.CommandContext(t.Context(), b.goWriter, way, seconds)
	if way == "python" {
		cmd = exec.CommandContext(t.Context(), "python3", "-B", "testdata/writer/writer.py", seconds)
	}
	cmd.Env = append(os.Environ(), "PYTHONPATH="+filepath.Join(b.source, "api/python"), "RINGKV_NODES="+strings.Join(b.nodes.Addrs(), ","))
	cmd.Stderr = os.Stderr
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil || inputErr != nil || outputErr != nil {
		t.Fatal(err, inputErr, outputErr)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	lines := bufio.NewReader(output)
	if _, err := lines.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	return input, lines
}

func (b writerBuild) measure(t *testing.T, way string, processes int) {
	t.Helper()
	b.nodes.Ringkv("put", "hot", "0")
	inputs, outputs := make([]io.Closer, processes), make([]*bufio.Reader, processes)
	for i := range processes {
		inputs[i], outputs[i] = b.start(t, way)
	}
	for _, input := range inputs {
		_ = input.Close()
	}
	var total, failed int
	commits, slowest := make([]int, processes), make([]float64, processes)
	for i, output := range outputs {
		var failures int
		if _, err := fmt.Fscan(output, &commits[i], &failures, &slowest[i]); err != nil {
			t.Fatal(err)
		}
		total += commits[i]
		failed += failures
	}
	if value := strings.TrimSpace(b.nodes.Ringkv("get", "hot")); failed == 0 && value != strconv.Itoa(total) {
		t.Errorf("%s: the key has %s after %d commits", b.name, value, total)
	}
	t.Logf("%-8s %5d commits a second, %d failed calls, slowest call %.2f s, least share %.2f of the mean",
		b.name, total / *writerSeconds, failed, slices.Max(slowest), float64(slices.Min(commits)*processes)/float64(total))
}
