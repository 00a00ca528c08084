package cli

import (
	"cmp"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
)

// nextRelease is the number of the release that this source will become. CHANGELOG.md lists the releases.
const nextRelease = "0.10.0"

// BuildVersion describes how this program was built.
type BuildVersion struct {
	Version  string `json:"version"`
	Revision string `json:"revision,omitempty"`
	Modified bool   `json:"modified,omitempty"` // built from a working tree with uncommitted changes
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func (v BuildVersion) String() string {
	return fmt.Sprintf("ringkv %s (%s, %s)", v.Version, v.Go, v.Platform)
}

// ReadVersion describes this program. The linker sets release and commit; either may be empty.
func ReadVersion(release, commit string) BuildVersion {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return versionOf(info, release, commit)
}

// versionOf describes a build by what the toolchain and the linker have stored in it. A build that is no release is named after the next
// release and its commit, such as 0.4.0-dev+45134f35c0de, so that health can tell two such builds apart.
func versionOf(info *debug.BuildInfo, release, commit string) BuildVersion {
	v := BuildVersion{Version: release, Revision: commit, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			v.Revision = s.Value
		case "vcs.modified":
			v.Modified = s.Value == "true"
		}
	}
	if pseudo := pseudoVersion.FindStringSubmatch(info.Main.Version); pseudo != nil { // "go install" of a commit without a tag
		v.Revision = cmp.Or(v.Revision, pseudo[1])
	} else if tag, ok := strings.CutPrefix(info.Main.Version, "v"); ok {
		v.Version = cmp.Or(v.Version, tag)
	}
	if v.Version == "" {
		v.Version = strings.TrimSuffix(fmt.Sprintf("%s-dev+%.12s", nextRelease, v.Revision), "+")
	}
	return v
}

// pseudoVersion matches the time and the commit in a module version that Go has made up.
var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{12})`)
