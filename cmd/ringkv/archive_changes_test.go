//go:build unix

package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/test/archivetest"
	"github.com/ringkv/ringkv/internal/test/s3test"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// testArchive has a full backup with number 2, and files of changes with the numbers 3, 5 and 6.
type testArchive struct {
	*archivetest.Writer
	t      *testing.T
	target string
	names  []string // of these four files
}

// newTestArchive writes an archive into a directory, or an encrypted one into a bucket.
func newTestArchive(t *testing.T, s3 *s3test.Server, cluster string) *testArchive {
	dir := t.TempDir()
	a := &testArchive{t: t, target: dir}
	if s3 != nil {
		path := strings.ReplaceAll(t.Name(), "/", "-") + cluster
		a.target, dir = s3.URL(path), filepath.Join(s3.Dir, path)
	}
	a.Writer = archivetest.New(t, dir, cluster, s3 != nil)
	a.Store("max-lag-2s-from-000000000000-20300131T000000.000Z", nil)
	a.Put("a", "1")
	a.Put("b", "\xff")
	a.names = append(a.names, a.Full())
	a.Put("a", "2")
	a.names = append(a.names, a.Changes())
	a.Delete("a")
	a.Put("ab", "")
	a.names = append(a.names, a.Changes())
	a.Put("a", "3")
	a.names = append(a.names, a.Changes())
	return a
}

// feedRun is a run of "archive changes" or "archive history".
type feedRun struct {
	t              *testing.T
	stdout, stderr testlog.Log
	interrupt      func()
	ended          chan struct{}
	code           int
}

func (a *testArchive) start(command string, args ...string) *feedRun {
	ctx, cancel := context.WithCancel(a.t.Context())
	r := &feedRun{t: a.t, interrupt: cancel, ended: make(chan struct{})}
	program := &app{App: &cli.App{Stdout: &r.stdout, Stderr: &r.stderr, Env: s3test.Env()}}
	if a.KeyFile != "" {
		args = append([]string{"--key-file", a.KeyFile}, args...)
	}
	root := program.rootCommand()
	root.SetArgs(slices.Concat([]string{"archive", command, a.target}, args))
	go func() {
		defer close(r.ended)
		r.code = program.Report(root.ExecuteContext(ctx), false)
	}()
	a.t.Cleanup(func() { <-r.ended })
	return r
}

// exits requires an exit code, and texts on standard error. It returns standard output.
func (r *feedRun) exits(code int, texts ...string) string {
	r.t.Helper()
	<-r.ended
	lacks := func(text string) bool { return !strings.Contains(r.stderr.String(), text) }
	if r.code != code || slices.ContainsFunc(texts, lacks) {
		r.t.Errorf("exit code %d, want %d and %q\n%s%s", r.code, code, texts, &r.stdout, &r.stderr)
	}
	return r.stdout.String()
}

// await waits until a running command has printed a text.
func (r *feedRun) await(stream *testlog.Log, text string) {
	r.t.Helper()
	for deadline := time.After(4 * time.Minute); !strings.Contains(stream.String(), text); {
		select {
		case <-time.After(10 * time.Millisecond):
			continue
		case <-r.ended:
		case <-deadline:
		}
		r.t.Fatalf("the command has not printed %q\n%s%s", text, &r.stdout, &r.stderr)
	}
}

var (
	cursorMember = regexp.MustCompile(`"cursor":"([\w-]+)"`)
	resetOrPoint = regexp.MustCompile(`"event":"(reset)"|"number":(\d+)`)
)

// hasPoints requires the resets and the numbers of the commits.
func (a *testArchive) hasPoints(output, want string) {
	a.t.Helper()
	var got []string
	for _, m := range resetOrPoint.FindAllStringSubmatch(output, -1) {
		got = append(got, m[1]+m[2])
	}
	if strings.Join(got, " ") != want {
		a.t.Errorf("restore points %v, want %s\n%s", got, want, output)
	}
}

func (a *testArchive) cursorAt(number string) string {
	return cursorMember.FindStringSubmatch(a.start("changes", "--since", number, "--until", number, "--initial").exits(cli.ExitOK))[1]
}

// addGap adds a full backup with number 7, which no changes lead to, and a file with number 8.
func (a *testArchive) addGap() {
	a.Put("a", "4")
	a.Full()
	a.Put("a", "5")
	a.Changes()
}

func (a *testArchive) hasOutput(got string, lines ...string) {
	a.t.Helper()
	if got, want := cursorMember.ReplaceAllString(got, `"cursor":"…"`), strings.Join(lines, "\n")+"\n"; got != want {
		a.t.Errorf("the output is\n%swant\n%s", got, want)
	}
}

const bothSides = "gap between 2030-01-31T00:00:06.000Z (number 6) and 2030-01-31T00:00:08.000Z (number 7)"

// feedCases hold the output and the exit codes of docs/archive-reference.md.
var feedCases = map[string]func(a *testArchive){
	"lines": func(a *testArchive) {
		a.hasOutput(a.start("changes", "--since", "2030-01-31T00:00:03Z", "--until", "5", "--initial").exits(cli.ExitOK),
			`{"event":"reset"}`,
			`{"event":"put","key":"a","value":"2","version":3}`,
			`{"event":"put","key":"b","value_b64":"/w==","version":2}`,
			`{"event":"commit","time":"2030-01-31T00:00:02.000Z","number":3,"cursor":"…"}`,
			`{"event":"delete","key":"a"}`,
			`{"event":"put","key":"ab","value":"","version":5}`,
			`{"event":"commit","time":"2030-01-31T00:00:04.000Z","number":5,"cursor":"…"}`)
		a.hasPoints(a.start("changes").exits(cli.ExitOK), "")
		a.hasPoints(a.start("changes", "--after", a.cursorAt("3"), "--initial").exits(cli.ExitOK), "5 6")
		a.hasPoints(a.start("changes", "--after", a.cursorAt("5"), "--until", "3").exits(cli.ExitOK), "")
		a.hasOutput(a.start("changes", "--since", "5", "--prefix", "b").exits(cli.ExitOK),
			`{"event":"commit","time":"2030-01-31T00:00:06.000Z","number":6,"cursor":"…"}`)
	},
	"rows": func(a *testArchive) {
		a.hasOutput(a.start("history", "a", "--initial").exits(cli.ExitOK),
			"TIME                      NUMBER        VERSION     VALUE",
			"2030-01-31T00:00:00.000Z  2             1           1",
			"2030-01-31T00:00:02.000Z  3             3           2",
			"2030-01-31T00:00:04.000Z  5             removed",
			"2030-01-31T00:00:06.000Z  6             6           3")
		a.hasOutput(a.start("history", "a", "--until", "5", "--json").exits(cli.ExitOK),
			`{"event":"put","key":"a","value":"2","version":3,"time":"2030-01-31T00:00:02.000Z","number":3,"maybe_older":true}`,
			`{"event":"delete","key":"a","time":"2030-01-31T00:00:04.000Z","number":5}`)
	},
	"no row": func(a *testArchive) {
		a.start("history", "b").exits(cli.ExitNotFound, "--initial", "from 2030-01-31T00:00:00.000Z to 2030-01-31T00:00:06.000Z")
		a.start("history", "c", "--initial").exits(cli.ExitNotFound, `"c"`)
	},
	"short times": func(a *testArchive) {
		history := func(args ...string) *feedRun { return a.start("history", append([]string{"a", "--json"}, args...)...) }
		a.hasPoints(history("--since", "2030-01-31").exits(cli.ExitOK), "3 5 6")
		a.hasPoints(history("--since", "2030-01-30", "--until", "2030-02-01").exits(cli.ExitOK,
			"no restore point at 2030-01-30T00:00:00.000Z, so the history starts at 2030-01-31T00:00:00.000Z", "ends at"), "3 5 6")
		a.hasPoints(history("--since", "50000d").exits(cli.ExitOK, "starts at 2030-01-31T00:00:00.000Z"), "3 5 6")
		history("--since", "2030-02-01").exits(cli.ExitError, "outside the archive's time windows")
		history("--since=-24h").exits(cli.ExitUsage, "without a sign")
		history("--since", "yesterday").exits(cli.ExitUsage, "24h", "a date")
		a.start("changes", "--since", "50000d").exits(cli.ExitError, "--since", "outside")
		a.start("extract", "-", "--at", "50000d").exits(cli.ExitError, "outside")
	},
	"wrong usage": func(a *testArchive) {
		a.start("changes", "--until", "5", "--follow").exits(cli.ExitUsage, "--until excludes --follow")
		a.start("changes", "--since", "5", "--after", a.cursorAt("3")).exits(cli.ExitUsage, "--since excludes --after")
		a.start("changes", "--since", "5", "--until", "3").exits(cli.ExitUsage, "earlier --since")
		a.start("changes", "--since", "2030-01-31").exits(cli.ExitUsage, "--since", "time of day")
		a.start("history", "a", "--until", "noon").exits(cli.ExitUsage, "--until")
		a.start("history", strings.Repeat("k", 1025)).exits(cli.ExitUsage, "1024")
		a.start("changes", "--since", "4").exits(cli.ExitError, "--since", "no file has the number 4")
	},
	"gap": func(a *testArchive) {
		a.addGap()
		a.hasPoints(a.start("changes", "--since", "3").exits(cli.ExitCondition, bothSides, "--initial"), "5 6")
		a.hasPoints(a.start("changes", "--since", "3", "--until", "7").exits(cli.ExitCondition, bothSides), "5 6")
		a.hasPoints(a.start("changes", "--since", "3", "--until", "6").exits(cli.ExitOK), "5 6")
		a.hasPoints(a.start("changes", "--since", "5", "--initial").exits(cli.ExitOK, bothSides), "reset 5 6 reset 7 8")
		a.hasOutput(a.start("history", "a", "--since", "6").exits(cli.ExitOK),
			"TIME                      NUMBER        VERSION     VALUE",
			"2030-01-31T00:00:06.000Z  6             gap         changes are missing until 2030-01-31T00:00:08.000Z",
			"2030-01-31T00:00:10.000Z  8             8 (may be older)  5")
		a.hasOutput(a.start("history", "a", "--since", "6", "--until", "7", "--json").exits(cli.ExitOK),
			`{"event":"gap","from":"2030-01-31T00:00:06.000Z","to":"2030-01-31T00:00:08.000Z"}`)
	},
	"no gap yet": func(a *testArchive) {
		a.Put("a", "4")
		a.Full()
		a.hasPoints(a.start("changes", "--since", "3").exits(cli.ExitOK), "5 6")
	},
	"missing file": func(a *testArchive) {
		a.Remove(a.names[2])
		a.hasPoints(a.start("changes", "--since", "2").exits(cli.ExitCondition, "(number 3)", "(number 6)"), "3")
		a.hasPoints(a.start("changes", "--since", "2", "--initial").exits(cli.ExitCondition, "full backup"), "reset 2 3")
		a.start("changes", "--since", "6").exits(cli.ExitError, a.names[3])
	},
	"lost number": func(a *testArchive) {
		a.Remove(a.names[2])
		a.start("changes", "--since", "5", "--initial").exits(cli.ExitCondition, "gap between number 5 and the archive's next restore point")
		a.addGap()
		for _, name := range slices.Delete(a.names, 2, 3) {
			a.Remove(name)
		}
		const gap = "gap between number 5 and 2030-01-31T00:00:08.000Z (number 7)"
		a.hasPoints(a.start("changes", "--since", "5").exits(cli.ExitCondition, gap, "--initial"), "")
		a.hasPoints(a.start("changes", "--since", "5", "--initial").exits(cli.ExitOK, gap), "reset 7 8")
		a.start("changes", "--since", "9").exits(cli.ExitError, "no file has the number 9")
	},
	"pruned cursor": func(a *testArchive) {
		cursor := a.cursorAt("6")
		a.addGap()
		for _, name := range a.names {
			a.Remove(name)
		}
		a.start("changes", "--after", cursor).exits(cli.ExitCondition, bothSides, "pruned")
		a.start("changes", "--after", cursor, "--follow").exits(cli.ExitCondition, bothSides, "pruned")
		a.hasPoints(a.start("changes", "--after", cursor, "--initial").exits(cli.ExitOK), "reset 7 8")
	},
	"foreign cursor": func(a *testArchive) {
		cursor := a.cursorAt("3")
		a.start("changes", "--after", cursor, "--prefix", "a", "--initial").exits(cli.ExitUsage, "another --prefix")
		a.start("changes", "--after", newTestArchive(a.t, nil, "other").cursorAt("3"), "--initial").exits(cli.ExitUsage, `cluster "other"`)
		for _, garbled := range []string{cursor[:len(cursor)-1], cursor[:20] + "__" + cursor[22:], "81702", "\x1b"} {
			a.start("changes", "--after", garbled).exits(cli.ExitUsage, "cursor of a commit line")
		}
	},
	"damage": func(a *testArchive) {
		content := a.Remove(a.names[2])
		a.Store(a.names[2], content[:len(content)-1])
		a.start("history", "a").exits(cli.ExitError, a.names[2])
		if out := a.start("changes", "--since", "3").exits(cli.ExitError, a.names[2]); out != "" {
			a.t.Errorf("lines of a damaged file: %s", out)
		}
		a.Store(strings.Replace(a.names[2], "04.000Z", "05.000Z", 1), content) // as from a second archiver
		a.hasPoints(a.start("changes", "--since", "3").exits(cli.ExitOK, a.names[2]), "5 6")
	},
	"wrong key": func(a *testArchive) {
		other := archivetest.New(a.t, a.t.TempDir(), "shop", true)
		a.start("changes", "--key-file", other.KeyFile, "--follow").exits(cli.ExitError, "wrong key")
		a.Store(a.names[2], other.Encrypt(a.Remove(a.names[2])))
		a.start("changes", "--since", "3").exits(cli.ExitError, a.names[2], "encrypted")
	},
	"newer format": func(a *testArchive) {
		header := []byte(`{"format":3,"id":1}`)
		block := binary.BigEndian.AppendUint32([]byte{1}, uint32(len(header)))
		block = binary.BigEndian.AppendUint32(block, codec.UpdateChecksum(codec.Checksum(block), header))
		a.Store(a.names[2], a.Encrypt(slices.Concat([]byte("ringkv backup\n"), block, header)))
		a.start("changes", "--since", "3").exits(cli.ExitError, a.names[2], "newer build")
	},
	"ended": func(a *testArchive) {
		cursor := a.cursorAt("6")
		a.Store("ended.json", []byte(`{"last_number":5}`))
		a.addGap()
		a.hasPoints(a.start("changes", "--since", "2", "--initial").exits(cli.ExitError, "has ended"), "reset 2 3 5")
		a.hasPoints(a.start("changes", "--since", "2", "--follow").exits(cli.ExitError, "has ended"), "3 5")
		a.hasPoints(a.start("changes", "--since", "2", "--until", "5").exits(cli.ExitOK), "3 5")
		a.hasPoints(a.start("history", "a", "--since", "2", "--json").exits(cli.ExitError, "has ended"), "3 5")
		a.start("changes", "--after", cursor).exits(cli.ExitError, "after the end")
		a.Store("ended.json", []byte(`{"last_`))
		a.hasPoints(a.start("changes", "--since", "2").exits(cli.ExitError, "ended.json"), "")
	},
}

// followCases take seconds of real time. Package archive has more in virtual time.
var followCases = map[string]func(a *testArchive){
	"gap": func(a *testArchive) {
		strict, initial := a.start("changes", "--since", "5", "--follow"), a.start("changes", "--initial", "--follow")
		initial.await(&initial.stdout, `"number":6`)
		a.addGap()
		a.hasPoints(strict.exits(cli.ExitCondition, bothSides), "6")
		initial.await(&initial.stdout, `"number":8`)
		initial.interrupt()
		a.hasPoints(initial.exits(cli.ExitOK), "reset 6 reset 7 8")
	},
	"damage": func(a *testArchive) {
		content := a.Remove(a.names[2])
		a.Store(a.names[2], content[:len(content)-1])
		a.start("changes", "--since", "3", "--follow").exits(cli.ExitError, a.names[2])
	},
	"late file": func(a *testArchive) {
		a.Store("max-lag-1h0m0s-from-000000000002-20300131T000000.000Z", nil)
		late := a.Remove(a.names[2])
		r := a.start("changes", "--since", "2", "--follow")
		r.await(&r.stdout, `"number":3`)
		a.Store(a.names[2], late)
		a.Time = a.Time.Add(24 * time.Hour) // a new folder
		a.Put("a", "4")
		a.Changes()
		r.await(&r.stdout, `"number":7`)
		a.Store("ended.json", []byte(`{"last_number":7}`))
		a.hasPoints(r.exits(cli.ExitError, "has ended"), "3 5 6 7")
	},
	"stopped archiver whose clock went back": func(a *testArchive) {
		r := a.start("changes", "--follow")
		r.await(&r.stderr, "warning: no new restore point")
		a.Time = a.Time.Add(-48 * time.Hour)
		a.Put("a", "4")
		a.Changes()
		r.await(&r.stdout, `"number":7`)
		r.interrupt()
		r.exits(cli.ExitOK)
	},
}

func runFeedCases(t *testing.T, s3 *s3test.Server, cases map[string]func(*testArchive)) {
	for name, play := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(newTestArchive(t, s3, "shop"))
		})
	}
}

func TestFeedInADirectory(t *testing.T) { runFeedCases(t, nil, feedCases) }

// An idle cluster gets a restore point only every 30 s.
func TestRecentDuration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestArchive(t, nil, "shop")
		time.Sleep(time.Until(a.Time) + 14*time.Second)
		const warning = "no restore point at 2030-01-31T00:00:15.000Z, so it selects 2030-01-31T00:00:06.000Z (number 6)"
		a.hasPoints(a.start("changes", "--since", "5s").exits(cli.ExitOK, "--since", warning), "")
		a.hasPoints(a.start("changes", "--since", "17s", "--until", "5s").exits(cli.ExitOK, "--until", warning), "5 6")
		a.hasPoints(a.start("history", "a", "--since", "5s", "--initial", "--json").exits(cli.ExitOK, warning), "6")
		a.start("history", "a", "--since", "5s").exits(cli.ExitNotFound, warning)
		a.start("extract", "-", "--at", "5s").exits(cli.ExitOK, "--at", warning)
		a.start("changes", "--since", "2030-01-31T00:00:15Z").exits(cli.ExitError, "outside")

		follower := a.start("changes", "--since", "5s", "--follow")
		follower.await(&follower.stderr, warning)
		a.Put("a", "4")
		a.Changes()
		follower.await(&follower.stdout, `"number":7`)
		follower.interrupt()
		a.hasPoints(follower.exits(cli.ExitOK), "7")

		lost := a.Remove(a.names[3])
		a.start("changes", "--since", "2", "--until", "5s").exits(cli.ExitError, "outside")
		a.Store(a.names[3], lost)
		a.Store("ended.json", []byte(`{"last_number":7}`))
		a.start("changes", "--since", "2", "--until", "5s").exits(cli.ExitError, "outside")
	})
}

func TestFeedInABucket(t *testing.T) {
	tier.Search(t)
	runFeedCases(t, s3test.Start(t), feedCases)
}

func TestFollowInRealTime(t *testing.T) {
	tier.Search(t)
	t.Run("directory", func(t *testing.T) { runFeedCases(t, nil, followCases) })
	t.Run("bucket", func(t *testing.T) { runFeedCases(t, s3test.Start(t), followCases) })
}

// TestFollowAnIdleBucket counts the requests to a real server whose encrypted archive has 40,000 files.
func TestFollowAnIdleBucket(t *testing.T) {
	tier.Search(t)
	s3 := s3test.Start(t)
	a := newTestArchive(t, s3, "shop")
	a.Store("max-lag-1h0m0s-from-000000000002-20300131T000000.000Z", nil)
	for i := range 40_000 { // links are enough, because nothing reads these files. The server lists small folders faster
		at := time.Date(2029, 1, 1+i/1000, 0, 0, 2*(i%1000), 0, time.UTC)
		name := filepath.Join(a.Dir, at.Format(time.DateOnly), "000000000001-000000000001-"+at.Format("20060102T150405.000Z")+".changes")
		if i%1000 == 0 {
			os.Mkdir(filepath.Dir(name), 0o700)
		}
		if err := os.Link(filepath.Join(a.Dir, a.names[1]), name); err != nil {
			t.Fatal(err)
		}
	}
	var requests atomic.Int64
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s3.Addr})
	counter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		proxy.ServeHTTP(w, r)
	}))
	defer counter.Close()
	a.target = strings.Replace(a.target, s3.Addr, counter.Listener.Addr().String(), 1)
	r := a.start("changes", "--since", "5", "--follow")
	defer r.interrupt()
	r.await(&r.stdout, `"number":6`)
	began, atStart := time.Now(), requests.Swap(0)
	for range 3 {
		a.Changes() // as the archiver of an idle cluster does
		time.Sleep(2 * time.Second)
	}
	n, seconds := requests.Load(), time.Since(began).Seconds()
	if t.Logf("%d requests at the start, then %d in %.1f s", atStart, n, seconds); float64(n) > 2*seconds {
		t.Error("want at most two requests a second")
	}
	a.Put("a", "4")
	a.Changes()
	r.await(&r.stdout, `"number":7`)
}

func TestFeedOnTerminal(t *testing.T) {
	a := newTestArchive(t, nil, "shop")
	const key, value = "k\x1b[2J\u009b", "\x1b]0;title\a\r\n\x7f\u009b31m"
	a.Put(key, value)
	a.Changes()
	const reading = `read [\d.]+ \w+, `
	for _, run := range []struct {
		args    []string
		remains string
	}{
		{[]string{"history", key}, regexp.QuoteMeta(fmt.Sprintf("%q\n", value)) + "$"},
		{[]string{"history", key, "--json"}, `^\{"event":"put","key":"k\\u001B\[2J\\u009b".*\}\n$`},
		{[]string{"changes", "--since", "6"}, `^\{"event":"put","key":"k\\u001B\[2J\\u009b".*\}\n\{"event":"commit".*\}\n$`},
	} {
		r := terminalRun{args: slices.Concat([]string{"archive", run.args[0], a.target}, run.args[1:])}
		recorded := r.record(t, "")
		remains := regexp.MustCompile(`(?m)^.*`+regexp.QuoteMeta(eraseRow)).ReplaceAllString(recorded, "")
		if !regexp.MustCompile(run.remains).MatchString(remains) || !regexp.MustCompile(reading).MatchString(recorded) ||
			strings.ContainsAny(strings.ReplaceAll(recorded, eraseRow, ""), "\x1b\a\r\x7f\u009b") {
			t.Errorf("%q: the terminal got %q", run.args, recorded)
		}
	}
}
