package serve

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/userfile"
)

// maxConfigBytes is far more than all settings with comments need.
const maxConfigBytes = 1 << 20

// loadFile reads the YAML file at path, if path is not empty. Every key must be a flag of fs. The values are the texts that were typed,
// because YAML's types would turn the zone 1.10 into 1.1. With an error it returns the settings that are valid.
func loadFile(fs *pflag.FlagSet, path string) (map[string]setting, error) {
	settings := make(map[string]setting)
	if path == "" {
		return settings, nil
	}
	text, err := userfile.Read(path, maxConfigBytes)
	if err != nil {
		return settings, fmt.Errorf("config file: %w", err)
	}
	nodes, err := parseSettings(text)
	if err != nil {
		return settings, fmt.Errorf("config file %s: %w%s", path, err, yamlAdvice(text))
	}
	var first error
	for _, key := range slices.Sorted(maps.Keys(nodes)) {
		node, flag := nodes[key], fs.Lookup(key)
		if flag == nil || key == configFlag || key == "help" {
			if node.Kind == yaml.MappingNode && len(node.Content) > 0 {
				key += "." + node.Content[0].Value
			}
			first = cmp.Or(first, fmt.Errorf("config file %s: unknown key %q; the known keys are %s", path, key, knownKeys(fs)))
			continue
		}
		origin := fmt.Sprintf("%s: line %d: %s", path, node.Line, key)
		values, err := valuesOf(&node, flag)
		if err != nil {
			first = cmp.Or(first, fmt.Errorf("%s: %w", origin, err))
		}
		if len(values) > 0 {
			settings[key] = setting{strings.Join(values, ","), origin}
		}
	}
	return settings, first
}

// parseSettings returns the keys and values of the one document in text that is not empty.
func parseSettings(text []byte) (map[string]yaml.Node, error) {
	var nodes map[string]yaml.Node
	for dec := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if err := dec.Decode(&document); errors.Is(err, io.EOF) {
			return nodes, nil
		} else if err != nil {
			return nil, withBeginning(err)
		}
		switch root := document.Content[0]; {
		case root.ShortTag() == "!!null":
		case nodes != nil:
			return nil, fmt.Errorf("line %d: a second document begins: remove the --- before it", root.Line)
		case root.Kind != yaml.MappingNode:
			return nil, fmt.Errorf(`line %d: want settings such as "name: n1", with a space after the colon`, root.Line)
		default:
			if err := root.Decode(&nodes); err != nil {
				return nil, err
			}
		}
	}
}

// withBeginning adds to a syntax error the line where the unfinished part begins. The parser names only the line where it gives up: that
// of the next setting after "zone:b", and the end of the file after an open quote.
func withBeginning(err error) error {
	syntax, ok := errors.AsType[*yaml.LoadError](err)
	if !ok || syntax.ContextMsg == "" || syntax.ContextMark.Line == syntax.Mark.Line {
		return err
	}
	return fmt.Errorf("%w, %s that begins in line %d", err, syntax.ContextMsg, syntax.ContextMark.Line)
}

// yamlAdvice names a likely cause of a syntax error that is hard to see, or returns "".
func yamlAdvice(text []byte) string {
	if !utf8.Valid(text) {
		return "; save the file as UTF-8"
	}
	for _, cause := range []struct{ pattern, advice string }{
		{"(?m)^```", "is a code fence of Markdown: remove it"},
		{`(?m)^[^#\n]*\x{a0}`, "has a no-break space: replace it by a space"},
		{`(?m)^ *\t`, "is indented with a tab: use spaces"},
	} {
		if at := regexp.MustCompile(cause.pattern).FindIndex(text); at != nil {
			return fmt.Sprintf("; line %d %s", 1+bytes.Count(text[:at[0]], []byte("\n")), cause.advice)
		}
	}
	return ""
}

// valuesOf returns the texts of a value or a list of values. Null and an empty list have none.
func valuesOf(node *yaml.Node, flag *pflag.Flag) ([]string, error) {
	items := []*yaml.Node{node}
	if node = withoutAlias(node); node.Kind == yaml.SequenceNode {
		items = node.Content
	}
	if _, isList := flag.Value.(pflag.SliceValue); !isList && len(items) > 1 {
		return nil, errors.New("want one value, not a list")
	}
	var values []string
	for _, item := range items {
		switch item = withoutAlias(item); {
		case item.Kind != yaml.ScalarNode:
			return nil, errors.New("want a value: put it in quotes if it has brackets, braces or a colon")
		case !slices.Contains([]string{"!!str", "!!int", "!!float", "!!bool", "!!null", "!!timestamp"}, item.ShortTag()):
			return nil, fmt.Errorf("the tag %s has no meaning here: remove it, or put the value in quotes", item.ShortTag())
		case strings.ContainsAny(item.Value, "\r\n"):
			return nil, fmt.Errorf("%q has a line break: write the value on the line of its key", item.Value)
		case item.ShortTag() != "!!null":
			values = append(values, scalarText(item, flag))
		}
	}
	return values, nil
}

func withoutAlias(node *yaml.Node) *yaml.Node {
	if node.Kind == yaml.AliasNode {
		return node.Alias
	}
	return node
}

// scalarText returns a value as it was typed. Only whole numbers such as 2.0 and 1e+09, which templates write, are spelled out for a flag
// that is a number. 1.000 is not, because it may mean a thousand.
func scalarText(node *yaml.Node, flag *pflag.Flag) string {
	_, fraction, _ := strings.Cut(node.Value, ".")
	if !cli.IsInteger(flag) || node.ShortTag() != "!!float" || fraction == "000" {
		return node.Value
	}
	if n, err := strconv.ParseFloat(node.Value, 64); err == nil {
		return strconv.FormatFloat(n, 'f', -1, 64)
	}
	return node.Value
}

// knownKeys lists the keys of a file. VisitAll sorts them.
func knownKeys(fs *pflag.FlagSet) string {
	var names []string
	fs.VisitAll(func(f *pflag.Flag) {
		if f.Name != configFlag && f.Name != "help" {
			names = append(names, f.Name)
		}
	})
	return strings.Join(names, ", ")
}
