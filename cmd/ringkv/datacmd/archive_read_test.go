package datacmd

import (
	"io"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// TestPrefixThatAMomentLacksIsNamed reads an archive of one full backup, which has the keys shop/1 to shop/5 among others.
func TestPrefixThatAMomentLacksIsNamed(t *testing.T) {
	for prefix, lacks := range map[string]bool{"": false, "shop/": false, "shpo/": true} {
		var stderr strings.Builder
		a := &app{App: &cli.App{Stderr: &stderr}}
		cmd := a.archiveExtractCommand()
		cmd.SetContext(t.Context())
		m, err := a.openMoment(cmd, "../testdata/archive", &archiveFlags{at: "latest"}, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		_, err = a.writeMoment(t.Context(), m, io.Discard, prefix, "restored")
		if err != nil || strings.Contains(stderr.String(), `no key that begins with "`+prefix+`"`) != lacks {
			t.Errorf("prefix %q: %v, %q", prefix, err, &stderr)
		}
	}
}
