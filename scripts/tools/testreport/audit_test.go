package main

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

const auditedSource = `package a
func TestMain(m *testing.M) {}
func Testimony() {}
func BenchmarkPut(b *testing.B) {}
func ExampleOnlyCompiled() {}

func TestQuick(t *testing.T) {}
func FuzzDecode(f *testing.F) {}
func TestDrill(t *testing.T) {}
func TestCost(t *testing.T) {}
func ExamplePut() {
	// Output: ok
}
`

func TestAudit(t *testing.T) {
	const (
		listed = "# a comment\n\nmeasurement a TestCost # takes a day\nsearch pods * # another module\n"
		quick  = "pass a TestQuick,fail a FuzzDecode,pass a ExamplePut,"
		counts = "6 tests: 3 of the gate, 2 only of the search, 1 measurements\n"
	)
	for _, c := range []struct{ name, script, exceptions, events, wantOut, wantErr string }{
		{"whole gate", gate, listed, quick + "attr a TestDrill,skip a TestDrill", counts, ""},
		{"whole search", search, listed, quick + "attr a TestDrill,pass a TestDrill,pass pods TestPods", counts, ""},
		{"skipped without a mark", gate, listed, quick + "skip a TestDrill", "not run: a TestDrill\n", "has not run 1 tests"},
		{"only a subtest is marked", gate, listed, quick + "attr a TestDrill/old", "not run: a TestDrill\n", "has not run 1 tests"},
		{"gate without events", gate, listed, "attr a TestDrill", "not run: a ExamplePut\nnot run: a FuzzDecode\nnot run: a TestQuick\n", "3 tests"},
		{"skipped by the search too", search, listed, quick + "attr a TestDrill,skip a TestDrill", "not run: a TestDrill\nnot run: pods TestPods\n", "2 tests"},
		{"stale exception", gate, "measurement a TestGone # old", "", "", "no such test"},
		{"exception without a reason", gate, "measurement a TestCost", "", "", "the reason"},
		{"unknown script", "nightly", listed, "", "", "want gate or search"},
	} {
		t.Run(c.name, func(t *testing.T) {
			tree := fstest.MapFS{
				"a/a_test.go":       {Data: []byte(auditedSource)},
				"pods/pods_test.go": {Data: []byte("package pods\nfunc TestPods(t *testing.T) {}")},
				exceptionsFile:      {Data: []byte(c.exceptions)},
			}
			var in, out strings.Builder
			for e := range strings.SplitSeq(c.events, ",") {
				if f := strings.Fields(e); len(f) > 0 {
					fmt.Fprintf(&in, `{"Action":%q,"Package":%q,"Test":%q,"Key":"tier","Value":"search"}`+"\n", f[0], module+f[1], f[2])
				}
			}
			err := audit(strings.NewReader(in.String()), &out, tree, c.script)
			if (err == nil) != (c.wantErr == "") || err != nil && !strings.Contains(err.Error(), c.wantErr) {
				t.Errorf("error %v, want %q", err, c.wantErr)
			}
			if out.String() != c.wantOut {
				t.Errorf("printed %q, want %q", &out, c.wantOut)
			}
		})
	}
}
