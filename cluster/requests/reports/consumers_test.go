package reports_test

import (
	"os/exec"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/ringkv/ringkv/cluster/requests/reports"
)

func TestName(t *testing.T) {
	for positions, want := range map[string]string{
		"points/at/":  `points/at/`,
		"käse/{7}/":   `'käse/{7}/'`,
		"~/$HOME/":    `'~/$HOME/'`,
		`\xff/`:       `'\xff/'`,
		"\xff/":       `$'\xff/'`,
		"\ufffd/":     `$'\xef\xbf\xbd/'`,
		"a  b/":       `$'a\x20\x20b/'`,
		"it's/":       `$'it\x27s/'`,
		"\x1b[2J\n/":  `$'\x1b\x5b2J\x0a/'`,
		"a\u202eb/":   `$'a\xe2\x80\xaeb/'`,
		"\x00/\\x00/": `$'\x00/\x5cx00/'`,
	} {
		if got := reports.GroupName(positions); got != want {
			t.Errorf("%q: %s, want %s", positions, got, want)
		}
	}
}

func TestShellReadsEveryName(t *testing.T) {
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip(err)
	}
	script, want := `printf '%s\0'`, ""
	for b := 1; b < 256; b++ {
		positions := string([]byte{byte(b), 'a', byte(b), '/'})
		name := reports.GroupName(positions)
		if !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }) {
			t.Errorf("%q has the name %q", positions, name)
		}
		script += " " + name
		want += positions + "\x00"
	}
	if got, err := exec.CommandContext(t.Context(), bash, "-c", script).Output(); err != nil || string(got) != want {
		t.Errorf("the shell read %q, %v", got, err)
	}
}
