package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func TestImportOfBackupNamesRestore(t *testing.T) {
	var backup, out bytes.Buffer
	if _, err := backupfile.NewWriter(&backup, backupfile.Header{}); err != nil {
		t.Fatal(err)
	}
	a := &app{App: &cli.App{Stdin: &backup, Stdout: &out, Stderr: &out}}
	if code := a.main([]string{"import", "-", "--dry-run"}); code != cli.ExitUsage || !strings.Contains(out.String(), "this is a backup: use ringkv restore") {
		t.Errorf("exit code %d: %s", code, &out)
	}
}
