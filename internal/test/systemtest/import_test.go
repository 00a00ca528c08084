package systemtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// A token that cannot read a key cannot tell whether it has changed since the export.
func TestImportOfAnExportNeedsToRead(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f := fleet.New(t, 1)
	f.Nodes[0].Secured = true
	f.Extra = []string{"--partitions", "2"}
	s := newStatements(t, f, f.StartAll())
	outputFile := func(args ...string) string {
		path := filepath.Join(t.TempDir(), "file")
		s.must(nil, os.WriteFile(path, []byte(f.Ringkv(args...)), 0o600))
		return path
	}
	f.Ringkv("put", "order", "open")
	command := "import " + outputFile("export") + " --ca " + outputFile("ca") + " --token-file "
	writer := outputFile("token", "create", "writer", "--write-all")
	editor := outputFile("token", "create", "editor", "--read-all", "--write-all")
	f.Ringkv("put", "order", "delivered")

	s.run(command+writer, 1, "nothing was written", `"read" for "order"`, "add --overwrite")
	s.run(command+editor, 4, "1 changed since the export")
	s.run("get order", 0, "delivered")
	s.run(command+writer+" --overwrite", 0, "imported 1 keys")
	s.run("get order", 0, "open")
}
