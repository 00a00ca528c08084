package main_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// TestSDKCompilesFewModules shows that a program which imports only the SDK compiles none of the libraries of nodes and archives.
func TestSDKCompilesFewModules(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", module+"/api/client").Output()
	if err != nil {
		t.Fatal(err)
	}
	got := slices.Compact(slices.Sorted(strings.FieldsSeq(string(out))))
	want := []string{"github.com/cespare/xxhash/v2", "github.com/google/btree", module, "golang.org/x/sync"}
	if !slices.Equal(got, want) {
		t.Errorf("the SDK compiles %v, want %v", got, want)
	}
}
