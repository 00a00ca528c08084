package serve

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// TestSettingsArriveAsTyped compares the flags of serve that a file sets.
func TestSettingsArriveAsTyped(t *testing.T) {
	for name, test := range map[string]struct{ text, env, want, err string }{
		"texts like numbers":    {text: "name: 010\nzone: 1.10\ndata-dir: 1e3", want: "data-dir=1e3 name=010 zone=1.10"},
		"texts like other":      {text: "name: True\nzone: no\ndata-dir: 2024-01-02", want: "data-dir=2024-01-02 name=True zone=no"},
		"zeros in front":        {text: "weight: 010\nexpect: 09", env: "RINGKV_REPLICAS=010", want: "expect=9 replicas=10 weight=10"},
		"other numbers":         {text: "weight: 2.0\npartitions: 0x10\nexpect: '3'", want: "expect=3 partitions=16 weight=2"},
		"large numbers":         {text: "min-free-bytes: 1e+09\nraft-log-bytes: 40_000_000", want: "min-free-bytes=1000000000 raft-log-bytes=40000000"},
		"yes":                   {text: "insecure: Yes", want: "insecure=true"},
		"off in a variable":     {text: "insecure: true", env: "RINGKV_INSECURE=off", want: "insecure=false"},
		"no values":             {text: "join: []\nallow-host: [ ]\nallow-origin:\nzone: ~"},
		"empty text":            {text: `secret-file: ""`, want: "secret-file="},
		"lists":                 {text: "join: a:1,b:2\ntls-name: &n\n- 1.10\n- b\nallow-host: *n", want: "allow-host=[1.10,b] join=[a:1,b:2] tls-name=[1.10,b]"},
		"merged":                {text: "<<: {zone: 01}", want: "zone=01"},
		"only comments":         {text: "# name: n1\n"},
		"empty documents":       {text: "---\n---\nname: a\n---\n", want: "name=a"},
		"Notepad":               {text: "\ufeffname: a \r\nzone: b # rack\r\n", want: "name=a zone=b"},
		"PowerShell":            {text: "\xff\xfez\x00o\x00n\x00e\x00:\x00 \x00a\x00\r\x00\n\x00", want: "zone=a"},
		"second document":       {text: "name: a\n---\nzone: b", err: "line 3: a second document begins"},
		"list for one value":    {text: "\ndata-dir: [a, b]", err: "line 2: data-dir: want one value, not a list"},
		"template":              {text: "name: {{ host }}", err: "line 1: name: want a value"},
		"tag":                   {text: "name: !env HOST", err: "the tag !env has no meaning here"},
		"line break":            {text: "data-dir: |\n  /data\n", err: `"/data\n" has a line break`},
		"thousand or one":       {text: "weight: 1.000", err: `"1.000" for "--weight" flag: want a whole number`},
		"huge number":           {text: "weight: 99999999999999999999", err: "the number is out of range"},
		"no switch":             {text: "insecure: maybe", err: "want true or false"},
		"no space":              {text: "name:a", err: "with a space after the colon"},
		"later line, no space":  {text: "name: a\nzone:b\n\n# disks\nweight: 1\n", err: "begins in line 2"},
		"open quote":            {text: "name: a\nzone: \"b\nweight: 1\n", err: "begins in line 2"},
		"no-break space":        {text: "name: a\nzone:\u00a0b\n", err: "line 2 has a no-break space"},
		"tab":                   {text: "join:\n\t- a:1\n", err: "line 2 is indented with a tab"},
		"code fence":            {text: "```yaml\nname: a\n```\n", err: "line 1 is a code fence"},
		"comment in Latin-1":    {text: "# gr\xfcn\nname: a", err: "save the file as UTF-8"},
		"longer than the limit": {text: strings.Repeat("#\n", maxConfigBytes/2) + "name: a", err: "it is larger than 1048576 bytes"},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "ringkv.yaml")
			if err := os.WriteFile(path, []byte(test.text), 0o600); err != nil {
				t.Fatal(err)
			}
			fs := new(app).serveCommand().Flags()
			err := fillFlags(fs, path, []string{test.env})
			if test.err == "" != (err == nil) || err != nil && !strings.Contains(err.Error(), test.err) {
				t.Fatalf("error %v, want %q", err, test.err)
			}
			var set []string
			fs.Visit(func(f *pflag.Flag) { set = append(set, f.Name+"="+f.Value.String()) })
			if got := strings.Join(set, " "); got != test.want {
				t.Errorf("got %s, want %s", got, test.want)
			}
		})
	}
}
