package rules

import (
	"io/fs"
	"path"
	"strings"
	"testing"
)

// TestMapsNameEveryPackage checks that each map links to every folder directly below its directories, or to that folder's own map.
func TestMapsNameEveryPackage(t *testing.T) {
	for page, dirs := range map[string][]string{
		"cluster/README.md": {
			"cluster", "cluster/network", "cluster/replication", "cluster/requests", "cluster/backup", "cluster/status", "cluster/members",
			"cluster/repair",
		},
		"internal/README.md": {"internal", "internal/load", "internal/test"},
	} {
		named := make(map[string]bool)
		for _, link := range submatches(`\]\(([^)]+)\)`, readPage(t, page)) {
			named[path.Join(path.Dir(page), strings.TrimSuffix(link, "/README.md"))] = true
		}
		for _, dir := range dirs {
			entries, err := fs.ReadDir(repository(), dir)
			if err != nil {
				t.Fatal(err)
			}
			for _, entry := range entries {
				if folder := path.Join(dir, entry.Name()); entry.IsDir() && entry.Name() != "testdata" && !named[folder] {
					t.Errorf("%s does not link to %s", page, folder)
				}
			}
		}
	}
}
