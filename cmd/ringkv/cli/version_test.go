package cli

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestEveryBuildHasANumber(t *testing.T) {
	const commit = "45134f35c0de0123456789abcdef0123456789ab"
	const dev = nextRelease + "-dev"
	checkout := []debug.BuildSetting{{Key: "vcs.revision", Value: commit}}
	for _, c := range []struct {
		name, module    string
		settings        []debug.BuildSetting
		release, commit string
		want            string
	}{
		{name: "without build information", want: dev},
		{name: "go run, or an unpacked archive", module: "(devel)", want: dev},
		{name: "go build in a checkout", module: "v0.0.0-20261226191100-45134f35c0de+dirty", settings: checkout, want: dev + "+45134f35c0de"},
		{name: "go install of a commit after a tag", module: "v0.3.1-0.20261226191100-45134f35c0de", want: dev + "+45134f35c0de"},
		{name: "go install of a tag", module: "v0.4.1", want: "0.4.1"},
		{name: "docker build", module: "(devel)", commit: commit, want: dev + "+45134f35c0de"},
		{name: "scripts/release.sh", module: "(devel)", release: "0.4.0-rc.1", commit: commit, want: "0.4.0-rc.1"},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: c.module}, Settings: c.settings}
		if got := versionOf(info, c.release, c.commit).Version; got != c.want {
			t.Errorf("%s: version %q, want %q", c.name, got, c.want)
		}
	}
}

func TestNextReleaseHasOneNumber(t *testing.T) {
	for page, want := range map[string]string{
		"api/python/pyproject.toml": `version = "` + nextRelease + `"`,
		"api/python/ringkv.py":      `__version__ = "` + nextRelease + `"`,
		"CHANGELOG.md":              "## " + nextRelease,
		"docs/install.md":           "scripts/release.sh " + nextRelease,
	} {
		text, err := os.ReadFile("../../../" + page)
		if !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %q: %v", page, want, err)
		}
	}
}
