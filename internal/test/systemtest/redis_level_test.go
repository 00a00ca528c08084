package systemtest

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestImportAndRestoreWaitForRedisLevel offers a sorted set and a key of database 1 to a cluster at the level of 0.4.0, through a node of
// each build. What 0.4.0 has stored under such names must still restore.
func TestImportAndRestoreWaitForRedisLevel(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	const (
		plain    = `{"key":"a/1","value":"1"}` + "\n"
		sorted   = `{"key":"z/1","value":"1:a,1:1,","content_type":"application/vnd.ringkv.zset"}` + "\n"
		numbered = `{"key":"ringkv-redis-db/1/k","value":"1"}` + "\n"
		refused  = "needs feature level 12"
	)
	dir := t.TempDir()
	run := func(f *fleet.Fleet, stdin, command, want string) {
		t.Helper()
		cmd := f.Command(t.Context(), f.Nodes, strings.Fields(command)...)
		cmd.Dir, cmd.Stdin = dir, strings.NewReader(stdin)
		if out, err := cmd.CombinedOutput(); (err != nil) != (want == refused) || !strings.Contains(string(out), want) {
			t.Fatalf("%s: %v: %s; want %s", command, err, out, want)
		}
	}
	backup := func(f *fleet.Fleet, name string) []byte {
		run(f, "", "backup "+name, "")
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	source, sourceClient := fleet.StartCluster(t, 1, "--partitions", "2")
	run(source, plain, "import -", "imported 1 keys")
	harmless := backup(source, "harmless")
	run(source, sorted+numbered, "import -", "imported 2 keys")
	newer := backup(source, "newer")
	archiver := source.NewArchiver(filepath.Join(dir, "archive"), "", "--interval", "50ms")
	archiver.Start()
	archiver.AwaitMoment(sourceClient)

	f, old := fleet.New(t, 1), fleet.BuildOf(t, release.V040)
	f.Extra = []string{"--partitions", "2"}
	f.Use(old, 0)
	c := f.StartAll()
	f.Ringkv("upgrade", "hold")
	run(f, plain, "import -", "imported 1 keys")
	for _, key := range []string{"z/1", "ringkv-redis-db/1/k"} {
		if _, err := c.Put(t.Context(), key, []byte("1:a,1:1,"), client.ContentType("application/vnd.ringkv.zset")); err != nil {
			t.Fatal(err)
		}
	}
	older := backup(f, "older")
	empty := func() {
		for _, key := range []string{"a/1", "z/1", "r1", "ringkv-redis-db/1/k"} {
			if err := c.Delete(t.Context(), key); err != nil && !errors.Is(err, client.ErrNotFound) {
				t.Fatal(err)
			}
		}
	}
	empty()
	check := func() {
		run(f, plain+sorted, "import - --skip-bad", refused)
		run(f, plain+numbered, "import -", refused)
		run(f, "key,value\nk,1\n", "import - --prefix ringkv-redis-db/2/", refused)
		for _, from := range []string{"newer", "-", "archive --at latest"} {
			for _, flags := range []string{"", "--prefix z/", "--prefix ringkv", "--into copy/", "--prefix a/ --into ringkv-redis-db/3/"} {
				run(f, string(newer), "restore "+from+" "+flags, refused)
			}
		}
		run(f, "", "restore newer --all-keys", refused)
		run(f, "", "restore older --prefix a/ --into ringkv-redis-db/3/", refused)
		run(f, "", "export", `{"end":true,"count":0}`)
		for _, allowed := range []struct {
			stdin      []byte
			args, want string
		}{
			{older, "-", "restored 3 keys"},
			{nil, "older --prefix z/ --into r", "restored 1 keys"},
			{nil, "older --all-keys --overwrite", "restored 3 keys"},
			{harmless, "-", "restored 1 keys"},
			{nil, "newer --prefix a/", "restored 1 keys"},
			{nil, "archive --at latest --prefix a/", "restored 1 keys"},
		} {
			run(f, string(allowed.stdin), "restore "+allowed.args, allowed.want)
			empty()
		}
	}
	check()
	replaceBuild(f, 0, fleet.Binary(t))
	direct := f.Client()
	defer direct.Close()
	_, whole := direct.Restore(t.Context(), bytes.NewReader(newer))
	_, part := direct.ImportBackup(t.Context(), bytes.NewReader(newer), "", "copy/")
	if !errors.Is(whole, client.ErrUpgradePending) || !errors.Is(part, client.ErrUpgradePending) {
		t.Fatalf("without the command line: %v; %v", whole, part)
	}
	check()
	f.Ringkv("upgrade", "hold", "--undo")
	raiseLevel(f, c)
	run(f, "", "restore newer", "restored 3 keys")
}
