package rules

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// TestSDKCompilesFewModules shows that a program which imports only the SDK compiles none of the libraries of nodes and archives.
// It needs x/text for the token files that PowerShell writes in UTF-16.
func TestSDKCompilesFewModules(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", module+"/api/client").Output()
	if err != nil {
		t.Fatal(err)
	}
	got := slices.Compact(slices.Sorted(strings.FieldsSeq(string(out))))
	want := []string{"github.com/cespare/xxhash/v2", module, "github.com/tidwall/btree", "golang.org/x/sync", "golang.org/x/text"}
	if !slices.Equal(got, want) {
		t.Errorf("the SDK compiles %v, want %v", got, want)
	}
}

// TestBinaryLinksNoTracing shows that the binary has only those packages of OpenTelemetry that Badger brings.
func TestBinaryLinksNoTracing(t *testing.T) {
	packagesOf := func(pkg string) []string {
		out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", pkg).Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.Fields(string(out))
	}
	ofBadger := packagesOf("github.com/dgraph-io/badger/v4")
	for _, pkg := range packagesOf(module + "/cmd/ringkv") {
		if pkg == module+"/api/client/otelringkv" || strings.HasPrefix(pkg, "go.opentelemetry.io/") && !slices.Contains(ofBadger, pkg) {
			t.Errorf("the binary links %s", pkg)
		}
	}
}
