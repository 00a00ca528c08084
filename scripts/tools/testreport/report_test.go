package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// events has two runs of package a, a package b that crashes, and a package c that does not compile.
const events = `{"Action":"run","Package":"a","Test":"TestSlow","Time":"2026-01-01T00:00:00Z"}
{"Action":"cont","Package":"a","Test":"TestSlow","Time":"2026-01-01T00:00:10Z"}
{"Action":"output","Package":"a","Test":"TestSlow","Output":"chatter\n"}
{"Action":"pass","Package":"a","Test":"TestSlow","Time":"2026-01-01T00:00:13Z"}
{"Action":"output","Package":"a","Test":"TestRoot","Output":"=== RUN   TestRoot\n"}
{"Action":"output","Package":"a","Test":"TestRoot","Output":"    a_test.go:1: needs root\n"}
{"Action":"output","Package":"a","Test":"TestRoot","Output":"--- SKIP: TestRoot (0.00s)\n"}
{"Action":"skip","Package":"a","Test":"TestRoot"}
{"Action":"output","Package":"a","Output":"PASS\n"}
{"Action":"output","Package":"a","Output":"ok a 13s\n"}
{"Action":"pass","Package":"a"}
{"Action":"command","Env":"TEST_SEED=7","Flags":"-race"}
{"Action":"skip","Package":"a","Test":"TestSlow"}
{"Action":"attr","Package":"a","Test":"TestDrill","Key":"tier","Value":"search"}
{"Action":"skip","Package":"a","Test":"TestDrill"}
{"Action":"output","Package":"b","Test":"TestCrash","Output":"    b_test.go:7: got 1, want 2\n"}
{"Action":"output","Package":"b","Test":"TestCrash","Output":"        a second line\n"}
{"Action":"output","Package":"b","Test":"TestCrash","Output":"panic: boom\n"}
{"Action":"output","Package":"b","Output":"FAIL b 1s\n"}
{"Action":"fail","Package":"b"}
{"Action":"build-output","ImportPath":"c","Output":"c.go:1: syntax error\n"}
{"Action":"output","Package":"c","Output":"FAIL c [build failed]\n"}
{"Action":"fail","Package":"c"}
no event
`

func TestReport(t *testing.T) {
	for summary, want := range map[bool]string{
		false: `    3.0 s  a TestSlow
ok a 13s
    0.0 s  b TestCrash FAILED
    b_test.go:7: got 1, want 2
        a second line
panic: boom
FAIL b 1s
c.go:1: syntax error
FAIL c [build failed]
no event
`,
		true: `    3.0 s  a TestSlow
ok a 13s
FAIL b 1s
FAIL c [build failed]
skipped: a TestRoot: a_test.go:1: needs root
failed: b TestCrash
    b_test.go:7: got 1, want 2 a second line
    panic: boom
    repeat: TEST_SEED=7 go -C b test -count=1 -race -run '^TestCrash$'
failed: c
    FAIL c [build failed]
    repeat: TEST_SEED=7 go -C c test -count=1 -race
1 passed, 1 failed, 2 skipped
`,
	} {
		var out strings.Builder
		if err := run(strings.NewReader(events), &out, summary); err != nil || out.String() != want {
			t.Errorf("summary %t: %v\n%s\nwant\n%s", summary, err, &out, want)
		}
	}
}

func TestLogsDoNotHideErrors(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("a_test.go", []byte("t.Error(err)\nt.Logf(peak)\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var in, out strings.Builder
	fail := func(test string, lines ...string) {
		for _, line := range lines {
			fmt.Fprintf(&in, `{"Action":"output","Package":".","Test":%q,"Output":%q}`+"\n", test, "    "+line+"\n")
		}
		fmt.Fprintf(&in, `{"Action":"fail","Package":".","Test":%q}`+"\n", test)
	}
	fail("TestA/phase", "a_test.go:1: broken pipe", "a_test.go:1: again", "a_test.go:1: fatal", "a_test.go:2: peak")
	fail("TestA", "fleet.go:9: log of n1:", "    level=WARN")
	const want = "failed: . TestA/phase\n    a_test.go:1: broken pipe\n    a_test.go:1: fatal\n" +
		"    repeat: go -C . test -count=1 -run '^TestA$'\n0 passed, 2 failed, 0 skipped\n"
	if err := run(strings.NewReader(in.String()), &out, true); err != nil || out.String() != want {
		t.Errorf("%v\n%s\nwant\n%s", err, &out, want)
	}
}
