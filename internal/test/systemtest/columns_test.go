package systemtest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// reportCells pairs the JSON of a field with the cell that a reader of the CSV must get.
var reportCells = [][2]string{
	{`"Tea, green"`, "Tea, green"},
	{`"the \"best\" 5\" disk"`, `the "best" 5" disk`},
	{`"\""`, `"`},
	{`"a\nb\r\nc\rd\n"`, "a\nb\r\nc\rd\n"},
	{`"\n"`, "'\n"},
	{`" a;b\tc\\n "`, " a;b\tc\\n "},
	{`"Grüße, 世界 \u00e9\ud83d\ude00\u2028"`, "Grüße, 世界 é😀\u2028"},
	{`"=SUM(A1,\"2\")"`, `'=SUM(A1,"2")`},
	{`"+49 30"`, "'+49 30"},
	{`"-5"`, "-5"},
	{`"-5+1"`, "'-5+1"},
	{`"a;=1"`, "a;'=1"},
	{`"@ada"`, "'@ada"},
	{`"\t1"`, "'\t1"},
	{`"\r1"`, "'\r1"},
	{`"'a=b"`, "'a=b"},
	{`""`, ""},
	{"null", ""},
	{"false", "false"},
	{"123456789012345678901234567890", "123456789012345678901234567890"},
	{"-1234567890123456789012345678.90", "-1234567890123456789012345678.90"},
	{"1E+400", "1E+400"},
	{`{"a": [123456789012345678901234567890, "x\ny"]}`, `{"a":[123456789012345678901234567890,"x\ny"]}`},
}

// TestCSVIsReadBackByPython makes reports on a secured node, with a token that only reads their prefix.
func TestCSVIsReadBackByPython(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	needProgram(t, "python3")
	f := newSecuredFleet(t, 1)
	operator := f.StartAll()
	want := importReportRecords(t, operator)
	f.Ringkv("index", "create", "by-number", "--prefix", "=sale/", "--field", "/n:number")
	asReader := readerCommands(t, f, "=sale/")

	for _, command := range []string{"list =sale/", "list =sale/ --snapshot", "query by-number --start 0"} {
		cmd := asReader(command + " --column /n --column /a,b")
		var stderr strings.Builder
		cmd.Stderr = &stderr
		report, err := cmd.Output()
		if err != nil || stderr.Len() > 0 {
			t.Fatalf("%s: %v\n%s", command, err, &stderr)
		}
		got := readByPython(t, report)
		if len(got) != len(want) {
			t.Fatalf("%s: %d rows, want %d", command, len(got), len(want))
		}
		for i := range want {
			if !slices.Equal(got[i], want[i]) {
				t.Fatalf("%s: row %d is %q, want %q", command, i, got[i], want[i])
			}
		}
	}
	for _, command := range []string{"list --column /n", "list --snapshot --column /n", "put =sale/1 {}"} {
		if out, err := asReader(command).Output(); err == nil || len(out) > 0 {
			t.Errorf("%s exceeds the token, but prints %.80q: %v", command, out, err)
		}
	}
}

// importReportRecords stores more records than a page holds, so that a snapshot is a stream. It returns the rows of their report.
func importReportRecords(t *testing.T, c *client.Client) [][]string {
	t.Helper()
	rows := [][]string{{"key", "/n", "/a,b"}}
	_, err := c.Import(t.Context(), func(yield func(client.Item, error) bool) {
		for n := range api.MaxListLimit + 100 {
			cell := reportCells[n%len(reportCells)]
			key := fmt.Sprintf("=sale/%04d %s", n, cell[1])
			rows = append(rows, []string{"'" + key, fmt.Sprint(n), cell[1]})
			if !yield(client.Item{Key: key, Value: fmt.Appendf(nil, `{"n":%d,"a,b":%s}`, n, cell[0])}, nil) {
				return
			}
		}
	}, client.ImportOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return rows
}

// readerCommands returns a function that makes commands whose only credential is a token that reads a prefix.
func readerCommands(t *testing.T, f *fleet.Fleet, prefix string) func(line string) *exec.Cmd {
	t.Helper()
	dir := t.TempDir()
	env := []string{"RINGKV_NODES=" + f.Nodes[0].HTTP}
	commands := map[string][]string{"RINGKV_CA": {"ca"}, "RINGKV_TOKEN_FILE": {"token", "create", "finance", "--read", prefix}}
	for variable, args := range commands {
		content, err := f.Command(t.Context(), f.Nodes, args...).Output()
		if err != nil {
			t.Fatalf("%s: %v", args, err)
		}
		path := filepath.Join(dir, variable)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		env = append(env, variable+"="+path)
	}
	return func(line string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), fleet.Binary(t), strings.Fields(line)...)
		cmd.Env = env
		return cmd
	}
}

func readByPython(t *testing.T, report []byte) (rows [][]string) {
	t.Helper()
	const program = `import csv, json; print(json.dumps(list(csv.reader(open(0, encoding="utf-8", newline=""), strict=True))))`
	python := exec.CommandContext(t.Context(), "python3", "-B", "-c", program)
	python.Stdin = bytes.NewReader(report)
	out, err := python.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if err := json.Unmarshal(out, &rows); err != nil {
		t.Fatal(err)
	}
	return rows
}
