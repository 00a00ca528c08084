package systemtest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/command"
)

// backupOfSessions writes a backup in which s/short and t/short have a TTL of a minute, and s/long one of three hours.
func backupOfSessions(t *testing.T, created time.Time) string {
	t.Helper()
	var file bytes.Buffer
	w, err := backupfile.NewWriter(&file, backupfile.Header{ID: 5, Created: created})
	zstd, zstdErr := backupfile.NewCompressor()
	if err := errors.Join(err, zstdErr); err != nil {
		t.Fatal(err)
	}
	var records []byte
	for key, ttl := range map[string]command.Millis{"s/short": 60_000, "t/short": 60_000, "s/long": 3 * 3_600_000} {
		records = command.AppendRestoredItem(records, &command.RestoredItem{Key: []byte(key), Version: 1, TTL: ttl})
	}
	path := filepath.Join(t.TempDir(), "sessions.backup")
	err = errors.Join(w.Write(&backupfile.Records{Keys: 3, Compressed: zstd.Compress(records)}), w.Close(1, nil))
	if err := errors.Join(err, os.WriteFile(path, file.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRestoreCommandRevivesNoExpiredKey(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f, c := fleet.StartCluster(t, 1, "--partitions", "2")
	old, timeless := backupOfSessions(t, time.Now().Add(-time.Hour)), backupOfSessions(t, time.Time{})
	const skippedOne = "skipped 1 keys that have expired since the restore point; --keep-ttl restores them"
	for _, want := range []struct {
		file, args, report, prefix string
		ttl                        time.Duration // of s/long; s/short exists only if that is not shortened
	}{
		{old, "FILE", "skipped 2 keys that have expired since the restore point; --keep-ttl", "", 2 * time.Hour},
		{old, "-", "skipped 2 keys", "", 2 * time.Hour},
		{old, "FILE --keep-ttl", "restored 3 keys", "", 3 * time.Hour},
		{timeless, "FILE", "TTLs were not shortened", "", 3 * time.Hour},
		{old, "FILE --prefix s/", skippedOne, "", 2 * time.Hour},
		{old, "- --prefix s/", skippedOne, "", 2 * time.Hour},
		{old, "FILE --prefix s/ --overwrite", skippedOne, "", 2 * time.Hour},
		{old, "FILE --all-keys", "skipped 2 keys", "", 2 * time.Hour},
		{old, "FILE --prefix s/ --keep-ttl", "restored 2 keys", "", 3 * time.Hour},
		{old, "FILE --into old/", "restored 3 keys", "old/", 3 * time.Hour},
	} {
		content, err := os.ReadFile(want.file)
		if err != nil {
			t.Fatal(err)
		}
		cmd := f.Command(t.Context(), f.Nodes, strings.Fields("restore "+strings.Replace(want.args, "FILE", want.file, 1))...)
		cmd.Stdin = bytes.NewReader(content)
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want.report) {
			t.Fatalf("restore %s: %v\n%s", want.args, err, out)
		}
		long, err := c.Get(t.Context(), want.prefix+"s/long")
		_, shortErr := c.Get(t.Context(), want.prefix+"s/short")
		if err != nil || long.TTL.Round(time.Hour) != want.ttl || errors.Is(shortErr, client.ErrNotFound) != (want.ttl < 3*time.Hour) {
			t.Errorf("restore %s: the long session has %v left, %v; the short one: %v", want.args, long.TTL, err, shortErr)
		}
		for _, key := range []string{"s/short", "t/short", "s/long"} {
			f.Ringkv("delete", want.prefix+key)
		}
	}
}

func TestLiveRestoreNamesOnlyAbsentIndexes(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f, _ := fleet.StartCluster(t, 1, "--partitions", "2")
	file := filepath.Join(t.TempDir(), "ringkv.backup")
	for i, name := range []string{"same", "dropped", "changed"} {
		f.Ringkv("index", "create", name, "--prefix", "r/", "--field", fmt.Sprint("/f", i))
	}
	f.Ringkv("backup", file)
	if out := f.Ringkv("restore", file, "--prefix", "r/"); strings.Contains(out, "index") {
		t.Errorf("the cluster has all indexes, but the restore prints\n%s", out)
	}
	for _, name := range []string{"dropped", "changed"} {
		f.Ringkv("index", "drop", name)
	}
	f.Ringkv("index", "create", "changed", "--prefix", "r/", "--field", "/f2:number")
	out := f.Ringkv("restore", file, "--prefix", "r/")
	if !strings.Contains(out, "not created: dropped\n") || !strings.Contains(out, "differ from those of the backup: changed\n") {
		t.Errorf("the restore prints\n%s", out)
	}
}

// With one replica, the node that has joined has only some of the partitions.
func TestSalvageExitsWithFourAfterALoss(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f, c := fleet.StartCluster(t, 2, "--partitions", "4", "--replicas", "1")
	f.Settled(c, 2)
	for _, n := range f.Nodes {
		n.Kill()
	}
	file := filepath.Join(t.TempDir(), "salvaged.backup")
	for _, step := range []struct {
		args []string
		code int
		text string
	}{
		{[]string{"salvage", f.Nodes[1].Dir, "-o", file}, 4, "ALL KEYS"},
		{[]string{"backup", "verify", file}, 0, "complete"},
		{[]string{"salvage", f.Nodes[1].Dir}, 4, "ALL KEYS"},
		{[]string{"salvage", f.Nodes[0].Dir, f.Nodes[1].Dir, "-o", file}, 2, "exists"},
		{[]string{"salvage", f.Nodes[0].Dir, f.Nodes[1].Dir, "-o", file, "--overwrite"}, 0, "Salvaged"},
	} {
		cmd := exec.CommandContext(t.Context(), fleet.Binary(t), step.args...)
		out, _ := cmd.CombinedOutput()
		if code := cmd.ProcessState.ExitCode(); code != step.code || !strings.Contains(string(out), step.text) {
			t.Errorf("%v: exit code %d, want %d and %q\n%s", step.args, code, step.code, step.text, out)
		}
	}
}
