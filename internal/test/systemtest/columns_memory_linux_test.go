package systemtest

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const (
	reportRows = 1_000_000
	// reportNote makes a row 100 bytes long, so the whole CSV is larger than maxReportMemory.
	reportNote      = "a note that is long enough for a million of them to exceed the limit of the memory"
	maxReportMemory = 80 << 20
)

// TestCSVOfAMillionRowsStreams measures the peak memory of the real command. Its node generates the records.
func TestCSVOfAMillionRowsStreams(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, command := range []string{"list", "list --snapshot", "query all"} {
		t.Run(command, func(t *testing.T) {
			cmd, out := startReport(t, command)
			lines := bufio.NewScanner(out)
			lines.Scan() // the header
			rows := 0
			for ; lines.Scan(); rows++ {
				if want := fmt.Sprintf("sale/%07d,%d,%s", rows, rows, reportNote); lines.Text() != want {
					t.Fatalf("row %d is %q, want %q", rows, lines.Text(), want)
				}
				if rows == reportRows-5000 { // the rest does not fit into the pipe, so the process still exists
					checkReportMemory(t, cmd.Process.Pid)
				}
			}
			if err := cmd.Wait(); err != nil || rows != reportRows {
				t.Errorf("%d rows: %v\n%s", rows, err, cmd.Stderr)
			}
		})
	}
}

// checkReportMemory asks the running process. The peak that the system reports after its end would include the memory of its parent.
func checkReportMemory(t *testing.T, pid int) {
	t.Helper()
	usages, err := process.ReadUsages([]int{pid})
	if err != nil {
		t.Fatal(err)
	}
	peak := usages[0].Peak
	t.Logf("peak memory: %d MiB", peak>>20)
	if peak == 0 || peak > maxReportMemory {
		t.Errorf("the peak memory is %d MiB, want at most %d MiB", peak>>20, maxReportMemory>>20)
	}
}

// TestCSVEndsWithItsReader closes the pipe after one line, as head does.
func TestCSVEndsWithItsReader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, command := range []string{"list", "list --snapshot", "query all"} {
		cmd, out := startReport(t, command)
		if header, err := bufio.NewReader(out).ReadString('\n'); header != "key,/n,/note\r\n" {
			t.Errorf("%s: the header is %q: %v", command, header, err)
		}
		out.Close()
		err := cmd.Wait()
		if cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGPIPE || fmt.Sprint(cmd.Stderr) != "" {
			t.Errorf("%s does not end quietly by SIGPIPE: %v\n%s", command, err, cmd.Stderr)
		}
	}
}

// startReport starts a command with two columns, for a node that has reportRows records.
func startReport(t *testing.T, command string) (*exec.Cmd, io.ReadCloser) {
	t.Helper()
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	cluster.Nodes[0].Intercept(generateSales)
	cmd := exec.CommandContext(t.Context(), fleet.Binary(t), strings.Fields(command+" --column /n --column /note")...)
	cmd.Env = []string{"RINGKV_NODES=" + cluster.Nodes[0].Addr(), "TMPDIR=" + t.TempDir()}
	cmd.Stderr = new(strings.Builder)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // after a failure, the end of the test's context has killed it
	return cmd, out
}

// generateSales responds to listings and queries. A cursor is the number of the next record.
func generateSales(w http.ResponseWriter, r *http.Request) bool {
	var page struct {
		Cursor string `json:"cursor"`
		Limit  int    `json:"limit"`
	}
	switch {
	case r.Method == http.MethodPost:
		_ = json.NewDecoder(r.Body).Decode(&page)
	case r.URL.Path == api.PathKV:
		page.Cursor = r.URL.Query().Get(api.QueryCursor)
		page.Limit, _ = strconv.Atoi(r.URL.Query().Get(api.QueryLimit))
	default:
		return false
	}
	out := bufio.NewWriterSize(w, 64<<10)
	defer out.Flush()
	if page.Limit == 0 { // a stream
		writeSales(out, 0, reportRows, "\n")
		fmt.Fprintf(out, "\n{\"end\":true,\"count\":%d}\n", reportRows)
		return true
	}
	start, _ := strconv.Atoi(cmp.Or(page.Cursor, "0"))
	end := min(start+page.Limit, reportRows)
	w.Header().Set(api.HeaderContentType, api.TypeJSON)
	out.WriteString(`{"items":[`)
	writeSales(out, start, end, ",")
	out.WriteString("]")
	if end < reportRows {
		fmt.Fprintf(out, `,"next_cursor":"%d"`, end)
	}
	out.WriteString("}")
	return true
}

func writeSales(out *bufio.Writer, start, end int, separator string) {
	for n := start; n < end; n++ {
		if n > start {
			out.WriteString(separator)
		}
		if _, err := fmt.Fprintf(out, `{"key":"sale/%07d","value":"{\"n\":%d,\"note\":\"%s\"}","version":1}`, n, n, reportNote); err != nil {
			return
		}
	}
}
