package main

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// reportNode is a node with some values, and with the index "all" of all keys.
type reportNode struct{ *clienttest.Cluster }

func newReportNode(t *testing.T, values map[string]string) reportNode {
	t.Helper()
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	c, err := client.New(client.Config{Nodes: cluster.Addrs(), Direct: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for key, value := range values {
		if _, err := c.Put(t.Context(), key, []byte(value)); err != nil {
			t.Fatal(err)
		}
	}
	fields := []api.IndexField{{Field: "/absent", Optional: true}}
	if err := c.CreateIndex(t.Context(), api.Index{Name: "all", AllKeys: true, Fields: fields}); err != nil {
		t.Fatal(err)
	}
	return reportNode{cluster}
}

func (n reportNode) run(line string) (code int, stdout, stderr string) {
	var out, errs strings.Builder
	a := &app{App: &cli.App{Stdout: &out, Stderr: &errs, Env: []string{cli.NodesVariable + "=" + n.Nodes[0].Addr()}}}
	code = a.main(strings.Fields(line))
	return code, out.String(), errs.String()
}

func TestCSVCells(t *testing.T) {
	for _, test := range []struct{ name, key, field, row, warning string }{
		{name: "comma and quote", key: "k,1", field: `"a \"b\""`, row: `"k,1","a ""b"""`},
		{name: "line breaks", key: "k\n", field: `"a\nb\r\nc\rd"`, row: "\"k\n\",\"a\nb\r\nc\rd\""},
		{name: "other separators", key: "k;=1", field: `"a\t=1"`, row: "\"k;'=1\",\"a\t'=1\""},
		{name: "formula after line breaks", key: "k", field: `"a\r\n+1\r@b\n-2"`, row: "k,\"a\r\n'+1\r'@b\n'-2\""},
		{name: "hidden after semicolons", key: "k", field: `"a; =1;\"=2\";\u0000=3;b"`, row: "k,\"a;' =1;'\"\"=2\"\";'\x00=3;b\""},
		{name: "formula in an object", key: "k", field: `["a;=1"]`, row: `k,"[""a;'=1""]"`},
		{name: "line feed first", key: "k", field: `"\nb"`, row: "k,\"'\nb\""},
		{name: "full-width signs", key: "＝1", field: `"＋1;－1;＠a"`, row: `'＝1,"'＋1;'－1;'＠a"`},
		{name: "negative amount", key: "k", field: `"-19.90"`, row: "k,-19.90"},
		{name: "negative amount with an exponent", key: "k", field: `"-1E+2"`, row: "k,-1E+2"},
		{name: "negative amount with groups", key: "k", field: `"-1.234,50"`, row: `k,"-1.234,50"`},
		{name: "difference", key: "k", field: `"-1-2"`, row: "k,'-1-2"},
		{name: "minus alone", key: "k", field: `"-"`, row: "k,'-"},
		{name: "amount and more", key: "k", field: `"-1\n"`, row: "k,\"'-1\n\""},
		{name: "formula as a key", key: "=k", field: `"\u003d1"`, row: "'=k,'=1"},
		{name: "key like a negative number", key: "-1", field: "-1", row: "'-1,-1"},
		{name: "NUL", key: "k\x00", field: `"a\u0000b"`, row: "k\x00,a\x00b"},
		{name: "formula after NUL", key: "\x00=1", field: `"\u0000\u0000=1"`, row: "'\x00=1,'\x00\x00=1"},
		{name: "formula after a space", key: " =1", field: `"\u0000 =1"`, row: "\" =1\",\"\x00 =1\""},
		{name: "surrogate pair", key: "k", field: `"\ud83d\ude00"`, row: "k,😀"},
		{name: "lone surrogate", key: "k", field: `"=\ud83d"`, row: `k,"""=\ud83d"""`, warning: `a text in "k" contains half of a surrogate`},
		{name: "binary key", key: "k\xff", field: "1", row: `"""k\xff""",1`, warning: `the key "k\xff" is not UTF-8`},
		{name: "object", key: "k", field: "{\n \"<\": [1.0, \"\\ud800 \"], \"<\": 2}", row: `k,"{""<"":[1.0,""\ud800 ""],""<"":2}"`},
	} {
		t.Run(test.name, func(t *testing.T) {
			code, stdout, stderr := newReportNode(t, map[string]string{test.key: `{"f":` + test.field + "}"}).run("list --column /f")
			if want := "key,/f\r\n" + test.row + "\r\n"; code != 0 || stdout != want {
				t.Errorf("exit code %d and %q, want %q", code, stdout, want)
			}
			if !strings.Contains(stderr, test.warning) || test.warning == "" && stderr != "" {
				t.Errorf("standard error is %q, want %q", stderr, test.warning)
			}
		})
	}
}

func TestCSVRefusesWhatIsNotJSON(t *testing.T) {
	for name, value := range map[string]string{
		"empty": "", "text": "ada", "Redis hash": "1:f,1:7,", "gzip": "\x1f\x8b\x08\x00", "two values": `{"f":1}{"f":2}`, "Latin-1": "\"\xfc\"",
	} {
		code, stdout, stderr := newReportNode(t, map[string]string{"a": `{"f":1}`, "b": value, "c": "{}"}).run("list --column /f")
		if code != cli.ExitError || stdout != "key,/f\r\na,1\r\n" || !strings.Contains(stderr, `"b" is not JSON`) {
			t.Errorf("%s: exit code %d, %q and %q", name, code, stdout, stderr)
		}
	}
}

// One pass over a value finds at most 64 fields.
func TestCSVOfManyColumns(t *testing.T) {
	var numbers []string
	command := "list"
	for i := range 130 {
		numbers = append(numbers, fmt.Sprint(i))
		command += fmt.Sprintf(" --column /%d", i)
	}
	cells := strings.Join(numbers, ",")
	code, stdout, stderr := newReportNode(t, map[string]string{"k": "[" + cells + "]"}).run(command)
	if code != 0 || !strings.HasSuffix(stdout, "/129\r\nk,"+cells+"\r\n") {
		t.Errorf("exit code %d, %q and %q", code, stdout, stderr)
	}
}

func TestCSVFailsIfALaterPageDoes(t *testing.T) {
	const pageSize = 500
	values := map[string]string{}
	for i := range pageSize + 1 {
		values[fmt.Sprintf("k%03d", i)] = `{"f":"some text"}`
	}
	n := newReportNode(t, values)
	for _, command := range []string{"list", "list --timeout 1m", "query all"} {
		var pages atomic.Int64
		n.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			isPage := r.URL.Path == api.PathKV || r.Method == http.MethodPost
			if !isPage || pages.Add(1) == 1 {
				return false
			}
			clienttest.WriteProblem(w, r, api.ErrForbidden)
			return true
		})
		code, stdout, stderr := n.run(command + " --column /f")
		if code != cli.ExitError || !strings.Contains(stderr, "the CSV is incomplete, it ends after 500 rows") {
			t.Errorf("%s: exit code %d and %q", command, code, stderr)
		}
		if strings.Count(stdout, "\r\n") != 1+pageSize || !strings.HasSuffix(stdout, "\r\nk499,some text\r\n") {
			t.Errorf("%s does not print the whole rows of the first page: %q", command, stdout)
		}
	}
}
