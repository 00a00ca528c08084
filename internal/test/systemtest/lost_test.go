package systemtest

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// A value of the only replica is damaged. An operator follows the error's advice.
func TestLostKeyIsGivenUp(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, func(t *testing.T) { rot.Each(t, testLostKeyIsGivenUp) }, fleet.Secured, fleet.Today)
}

func testLostKeyIsGivenUp(t *testing.T, kind rot.Kind) {
	const middle = "the middle of the value"
	f := fleet.New(t, 1)
	want := func(succeeds bool, pattern string, args ...string) {
		t.Helper()
		if out, err := runAgainst(f, args...); (err == nil) != succeeds || !regexp.MustCompile(pattern).MatchString(out) {
			t.Fatalf("ringkv %.40s: %v\n%s\nwant %s", strings.Join(args, " "), err, out, pattern)
		}
	}
	f.Start(0)
	f.Ready(0)
	want(true, "created", "put", "{a}/long", strings.Repeat("a", 50_000)+middle+strings.Repeat("b", 50_000))
	want(true, "created", "put", "{a}/other", "kept")
	want(true, "^no node that answers has a damaged replica\n$", "lost")
	if err := f.Nodes[0].Stop(); err != nil {
		t.Fatal(err)
	}
	damageText(t, f.Nodes[0], kind, middle)
	f.Start(0)
	f.Ready(0)

	const advice = `"ringkv lost" shows what is lost`
	const salvage = `"ringkv salvage" .* save .*\n.*\n`
	backup := filepath.Join(t.TempDir(), "ringkv.backup")
	want(false, advice, "get", "{a}/long")
	want(false, `^partition \d+: would drop 1 key, keeping 1\n  key "\{a\}/long"\n`+salvage+`Nothing was changed\..*ringkv lost \d+-\w{12} --yes\n$`,
		"lost")
	want(false, advice, "delete", "{a}/long")
	want(false, "", "backup", backup)
	want(false, "add --yes", "lost", "0-000000000000")
	want(false, "give_up_refused", "lost", "0-000000000000", "--yes")
	const gaveUp = salvage + `partition \d+: dropped 1 key, keeping 1`
	if kind == rot.Bit { // each kind of damage tries one form of the command
		want(true, `would drop 1 key.*\n.*\n`+gaveUp, "lost", "--yes")
	} else {
		shown, _ := runAgainst(f, "lost")
		want(true, "^"+gaveUp, "lost", regexp.MustCompile(`\d+-\w{12}`).FindString(shown), "--yes")
	}
	want(true, "^1\n$", "count")
	want(true, "created", "put", "{a}/long", "again")
	want(true, "^kept", "get", "{a}/other")
	want(true, "", "backup", backup)
}

// damageText damages the tables of a stopped node where they have a text.
func damageText(t *testing.T, p *fleet.Node, kind rot.Kind, text string) {
	t.Helper()
	tables, _ := filepath.Glob(filepath.Join(p.Dir, "data", "*.sst"))
	for _, path := range tables {
		b, err := os.ReadFile(path)
		if at := bytes.Index(b, []byte(text)); at >= 0 {
			kind.Apply(b, at)
		}
		if err := errors.Join(err, os.WriteFile(path, b, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}
