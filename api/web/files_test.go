package web_test

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/web"
)

// TestFiles shows that the dashboard is small, complete and loads nothing from elsewhere.
func TestFiles(t *testing.T) {
	files, size := web.Files(), 0
	used := map[string]bool{"": true, "main.js": true}
	for name, file := range files {
		size += len(file.Body)
		text := strings.ReplaceAll(string(file.Body), "http://www.w3.org/2000/svg", "")
		if strings.Contains(text, "http:") || strings.Contains(text, "https://") {
			t.Errorf("%s names another host", name)
		}
		for _, module := range importsOf(name, file.Body) {
			used[module] = true
			if _, ok := files[module]; !ok {
				t.Errorf("%s imports %s, which does not exist", name, module)
			}
		}
	}
	for name := range files {
		if strings.HasSuffix(name, ".js") && !used[name] {
			t.Errorf("nothing imports %s", name)
		}
	}
	const limit = 240_000
	if size > limit {
		t.Errorf("all files together have %d bytes: at most %d may be loaded", size, limit)
	}
}

// importsOf returns the modules that a module imports.
func importsOf(name string, text []byte) (modules []string) {
	for _, m := range regexp.MustCompile(`(?m)^(?:import|export) (?:[^;]*?from )?'([^']+)';$`).FindAllSubmatch(text, -1) {
		modules = append(modules, path.Join(path.Dir(name), string(m[1])))
	}
	return modules
}

// TestNoCircleOfImports shows that each module can be read, and is evaluated, after all that it imports.
func TestNoCircleOfImports(t *testing.T) {
	files, visited := web.Files(), make(map[string]bool)
	var visit func(name string, importers []string)
	visit = func(name string, importers []string) {
		if i := slices.Index(importers, name); i >= 0 {
			t.Errorf("circle of imports: %s -> %s", strings.Join(importers[i:], " -> "), name)
		}
		if !visited[name] {
			visited[name] = true
			for _, module := range importsOf(name, files[name].Body) {
				visit(module, append(importers, name))
			}
		}
	}
	visit("main.js", nil) // TestFiles shows that every other module is imported
}
