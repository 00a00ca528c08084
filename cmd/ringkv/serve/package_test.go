package serve

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/spf13/pflag"
)

// TestPackageSettings shows that the settings file of the Debian package is valid, as it is and with all its examples.
func TestPackageSettings(t *testing.T) {
	text, err := os.ReadFile("../../../deploy/debian/ringkv.yaml")
	if err != nil {
		t.Fatal(err)
	}
	examples := regexp.MustCompile(`(?m)^#([a-z-]+: )`)
	if n := len(examples.FindAll(text, -1)); n < 8 {
		t.Errorf("found only %d examples", n)
	}
	for name, text := range map[string][]byte{"as it is": text, "with its examples": examples.ReplaceAll(text, []byte("$1"))} {
		path := filepath.Join(t.TempDir(), "ringkv.yaml")
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		var cfg Config
		fs := pflag.NewFlagSet("", pflag.ContinueOnError)
		cfg.Flags(fs)
		if err := fillFlags(fs, path, nil); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if err := cfg.validate(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
