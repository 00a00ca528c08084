package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/tier"
)

func TestEveryAreaHasItsFiles(t *testing.T) {
	for _, a := range areas() {
		for _, pattern := range a.files {
			if names, _ := filepath.Glob(filepath.Join(root, pattern)); len(names) == 0 {
				t.Errorf("no file matches %s; adapt the area %s in internal/test/mutation/guards.go", pattern, a.name)
			}
		}
	}
}

func TestHuntTellsTheFateOfEachGuard(t *testing.T) {
	tier.Long(t)
	module := t.TempDir()
	for name, text := range map[string]string{
		"go.mod": "module m\n",
		"p/p.go": `package p
func Valid(n int) bool {
	if n < 0 || n == 13 {
		return false
	}
	switch {
	case n == 0:
		return true
	case n == 1:
		n++
	}
	return true
}`,
		"p/p_test.go": `package p
import "testing"
func TestValid(t *testing.T) {
	if Valid(-1) || !Valid(0) {
		t.Fail()
	}
}
func TestBroken(t *testing.T) { Valid(13); t.Fail() }`,
	} {
		name = filepath.Join(module, name)
		if os.MkdirAll(filepath.Dir(name), 0o700) != nil || os.WriteFile(name, []byte(text), 0o600) != nil {
			t.Fatal("cannot write", name)
		}
	}
	var out strings.Builder
	err := huntArea(t.Context(), options{root: module}, t.TempDir(), area{"p", []string{"p/*.go"}, []string{"p"}}, &out)
	const want = `left out: p TestBroken fails with all guards on
unreached p/p.go:3 Valid: n == 13
survived  p/p.go:7 Valid: n == 0
p: 3 guards, 1 held, 1 survived, 1 unreached, 0 unsure

`
	if err != nil || out.String() != want {
		t.Errorf("%v\n%s", err, &out)
	}
}
