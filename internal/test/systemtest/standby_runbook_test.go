package systemtest

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	failoverGuide    = "docs/failover.md"
	standbyReference = "docs/standby-reference.md"
)

// twoSites is a source with the key shop/till and the archive archive-a, a standby that is up to date, and an operator who has the guide.
// Neither the archiver nor the loader runs.
type twoSites struct {
	*manualCluster
	t                   *testing.T
	source, standby     *fleet.Fleet
	atSource, atStandby *client.Client
}

func newTwoSites(t *testing.T) *twoSites {
	s := &twoSites{manualCluster: &manualCluster{dir: t.TempDir(), env: securedEnv(t)}, t: t}
	s.source, s.atSource = fleet.StartCluster(t, 1, "--partitions", "2")
	s.standby, s.atStandby = fleet.StartCluster(t, 1, "--partitions", "4")
	s.actual = []string{"127.0.0.1:8081", s.source.Nodes[0].HTTP, "127.0.0.1:9081", s.standby.Nodes[0].HTTP}
	s.run("ringkv token create shop --read shop/ --node 127.0.0.1:8081 > old.token", 0, "")
	s.run("ringkv put shop/till 100 --node 127.0.0.1:8081", 0, "")
	a := s.source.NewArchiver(filepath.Join(s.dir, "archive-a"), "", "--interval", "100ms")
	a.Start()
	a.AwaitMoment(s.atSource)
	follower := a.NewFollower(s.standby)
	follower.Start()
	awaitStandby(s.standby, a.AwaitMoment(s.atSource))
	a.End(syscall.SIGTERM)
	s.run("ringkv standby promote archive-a --node 127.0.0.1:9081 --dry-run", 0, "can be promoted") // no step is left for the follower
	follower.End(syscall.SIGTERM)
	return s
}

// run runs a command line, requires an exit code and a text, and returns the output.
func (s *twoSites) run(line string, exitCode int, text string) string {
	s.t.Helper()
	out, code := s.shell(s.t, s.adapt(line), nil)
	if code != exitCode || !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
		s.t.Fatalf("$ %s\nended with %d, want %d and %q:\n%s", line, code, exitCode, text, out)
	}
	return out
}

var ringkvLine = regexp.MustCompile(`(?m)^(?:\$ )?(ringkv .*)$`)

// commands returns the lines that run ringkv in the examples below a heading of a page.
func (s *twoSites) commands(page, heading string, want int) (lines []string) {
	_, section, _ := strings.Cut(readFile(s.t, page), "## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, match := range ringkvLine.FindAllStringSubmatch(strings.Join(blocks(section, "(?:sh|console)"), ""), -1) {
		lines = append(lines, match[1])
	}
	if len(lines) != want {
		s.t.Fatalf("%q has the commands %q, want %d", heading, lines, want)
	}
	return lines
}

// The archive is deleted, and the source takes another write. The operator fails over, replaces the tokens, and finds that write.
func TestFailoverAfterALostArchive(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	fleet.InWay(t, testFailoverAfterALostArchive, fleet.Secured)
}

func testFailoverAfterALostArchive(t *testing.T) {
	s := newTwoSites(t)
	s.run("rm -r archive-a && mkdir archive-a && ringkv put shop/lost 7 --node 127.0.0.1:8081", 0, "")
	s.run("ringkv switchover archive-a --from 127.0.0.1:8081 --node 127.0.0.1:9081", 1, "there is no archive")
	promoted := s.run("ringkv standby promote archive-a --node 127.0.0.1:9081 --yes --force", 0, "access tokens are lost")
	number := regexp.MustCompile(`number (\d+),`).FindStringSubmatch(promoted)

	const get = "ringkv ca > ca.pem && RINGKV_SECRET_FILE= ringkv get shop/till --node 127.0.0.1:9081 --ca ca.pem --token-file "
	if out, code := s.shell(t, s.adapt(get+"old.token"), nil); code == 0 || !strings.Contains(out, "no valid access token") {
		t.Errorf("the source's token: exit code %d, %s", code, out)
	}
	for _, line := range s.commands(standbyReference, "Replace lost tokens", 2) {
		s.run(line, 0, "")
	}
	s.run(get+"shop.token", 0, "100")

	find := s.commands(failoverGuide, "Find the lost writes", 7)
	s.run(find[0], 0, "")
	s.runConsole(t, "$ "+find[1]+"\noutage: The cluster is suspended.")
	s.background(t, s.adapt(strings.TrimSuffix(find[2], " &")))
	s.runConsole(t, "$ "+find[3]+"\n…full backups: 1…")
	s.run(find[4], 0, number[0])
	since := strings.Replace(find[5], "$NUMBER", number[1], 1)
	s.run(since, 4, "Add --initial")
	s.run(since+" --initial", 0, `"key":"shop/lost","value":"7"`)
	s.run(find[6], 0, `"key":"shop/lost","value":"7"`)
}

// A step breaks off, and the archive is lost. The salvage has all keys that the standby held.
func TestSalvageOfAHalfLoadedStandby(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	fleet.InWay(t, testSalvageOfAHalfLoadedStandby, fleet.Secured)
}

func testSalvageOfAHalfLoadedStandby(t *testing.T) {
	s := newTwoSites(t)
	const halfVersion = 1 << 45 // as after a restore of the source
	loadHalfAStep(t, s.atStandby, halfVersion)
	held, err := s.atStandby.Standby(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s.source.Nodes[0].Kill()
	s.run("rm -r archive-a/*", 0, "")
	for _, from := range []string{"archive-a", "archive-a --force", "--without-archive"} {
		s.run("ringkv standby promote --yes --node 127.0.0.1:9081 "+from, 1, `save their keys with "ringkv salvage"`)
	}

	s.standby.Nodes[0].Kill()
	restored, c := fleet.StartCluster(t, 1, "--partitions", "2")
	s.actual = append(s.actual, "site-b", s.standby.Nodes[0].Dir, "127.0.0.1:9082", restored.Nodes[0].HTTP)
	salvage := s.commands(standbyReference, "If a restore point is half loaded", 4)
	s.run(salvage[0], 4, "transactions may be torn")
	for _, line := range salvage[1:] {
		s.run(line, 0, "")
	}
	s.run("ringkv get shop/till --node 127.0.0.1:9082", 0, "100")
	keys, err := c.Count(t.Context(), "")
	loaded, loadedErr := c.Count(t.Context(), "half/")
	if err := errors.Join(err, loadedErr); err != nil || loaded == 0 || uint64(keys) < held.Counts.Keys {
		t.Errorf("the standby held %d keys. The new cluster has %d, and %d of the step: %v", held.Counts.Keys, keys, loaded, err)
	}
	if put, err := c.Put(t.Context(), "half/0", nil); err != nil || put.Version <= halfVersion {
		t.Errorf("a new version is not above the loaded ones: %+v, %v", put, err)
	}
}

// loadHalfAStep sends a standby a step without its end. Its keys begin with "half/", and are too large for the node to hold them back.
func loadHalfAStep(t *testing.T, c *client.Client, version command.Version) {
	s, err := c.StandbyProgress(t.Context())
	zstd, zstdErr := backupfile.NewCompressor()
	var body bytes.Buffer
	w, writerErr := backupfile.NewChangesWriter(&body, backupfile.Header{ID: 1})
	if err := errors.Join(err, zstdErr, writerErr); err != nil {
		t.Fatal(err)
	}
	for i := range 64 {
		item := command.AppendRestoredItem(nil, &command.RestoredItem{Key: fmt.Append(nil, "half/", i), Value: make([]byte, 512<<10), Version: version})
		if err := w.Write(&backupfile.Records{Keys: 1, Compressed: zstd.Compress(item)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(uint64(version), nil); err != nil {
		t.Fatal(err)
	}
	step := api.StandbyStep{From: s.Applied.Cursor, To: api.StandbyPoint{Cursor: "next", Time: time.Now()}}
	if _, err := c.LoadStandby(t.Context(), step, bytes.NewReader(body.Bytes()[:body.Len()-10])); !errors.Is(err, api.ErrInvalid) {
		t.Fatalf("a step without its end: %v", err)
	}
}
