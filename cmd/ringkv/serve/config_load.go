package serve

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// configFlag is the flag that names the configuration file. It cannot be set in that file.
const configFlag = "config"

// setting is the value of a flag in the environment or in the configuration file.
type setting struct {
	text   string
	origin string // the variable, or the file, line and key
}

// fillFlags sets every flag of fs that was not given on the command line from the environment, or else from the YAML file path.
// If path is empty, the environment may name the file. The flags parse all values, so that all three sources accept the same
// forms. Errors name the variable, or the file, line and key. It returns the first error, but sets the valid settings all the same, so
// that the error can be logged in the configured format.
func fillFlags(fs *pflag.FlagSet, path string, environ []string) error {
	vars := loadEnv(fs, environ)
	if path == "" {
		path = vars[configFlag].text
	}
	delete(vars, configFlag)
	all, first := loadFile(fs, path)
	maps.Copy(all, vars)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if fs.Changed(name) {
			continue
		}
		if err := fs.Set(name, all[name].text); err != nil {
			first = cmp.Or(first, fmt.Errorf("%s: %w", all[name].origin, err))
		}
	}
	return first
}

// loadEnv reads the variables of fs's flags. It ignores empty ones, and unknown ones, which WarnUnknownVariables reports.
func loadEnv(fs *pflag.FlagSet, environ []string) map[string]setting {
	vars := make(map[string]setting)
	fs.VisitAll(func(f *pflag.Flag) {
		name := cli.Variable(f.Name)
		for _, entry := range environ {
			if text, ok := strings.CutPrefix(entry, name+"="); ok && text != "" && f.Name != "help" {
				vars[f.Name] = setting{text, name}
			}
		}
	})
	return vars
}

// parseAsTyped makes the numbers and switches of fs read what people mean: 010 is ten and not octal, and yes is true.
func parseAsTyped(fs *pflag.FlagSet) {
	fs.VisitAll(func(f *pflag.Flag) {
		switch {
		case cli.IsInteger(f):
			f.Value = cli.IntegerValue{Value: f.Value}
		case f.Value.Type() == "bool":
			f.Value = switchValue{f.Value}
		}
	})
}

type switchValue struct{ pflag.Value }

// Set implements pflag.Value.
func (v switchValue) Set(text string) error {
	switch text = strings.ToLower(text); text {
	case "yes", "on":
		text = "true"
	case "no", "off":
		text = "false"
	}
	if v.Value.Set(text) != nil {
		return errors.New("want true or false")
	}
	return nil
}

// IsBoolFlag tells pflag that the flag needs no value.
func (switchValue) IsBoolFlag() bool { return true }
