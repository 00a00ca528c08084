package keycmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/jsondoc"
)

// parseField parses KEY#POINTER. The node checks the pointer.
func parseField(text string) (key, field string, err error) {
	key, field, _ = strings.Cut(text, "#")
	if field == "" {
		return "", "", fmt.Errorf("%q names no field: want KEY#POINTER, such as order/9#/status", text)
	}
	return key, field, nil
}

// wholeKeyFlags has the flags that take a whole key, each with what to use for a field. The flags with else- follow the same rule.
var wholeKeyFlags = map[string]string{
	"if":          "use --if-field",
	"add":         "use --add-field",
	"put":         "use --patch KEY=JSON",
	"delete":      "use --patch KEY=JSON with null as its value",
	"patch":       "name it in the JSON of the patch",
	"append":      "use --patch KEY=JSON",
	"append-json": "use --patch KEY=JSON",
	"get":         "read the key that contains it",
	"touch":       "name the key that contains it",
	"include":     "include the key that contains it",
}

// checkWholeKey returns an error if a flag that takes a whole key gets KEY#POINTER. The transaction would use a new key of that name.
func checkWholeKey(flag, text string) error {
	base, isElse := strings.CutPrefix(flag, "else-")
	key, after, _ := strings.Cut(text, "=")
	if base == "include" {
		key = after
	}
	advice, takesKey := wholeKeyFlags[base]
	if !takesKey || !strings.Contains(key, "#/") {
		return nil
	}
	if isElse {
		advice = strings.Replace(advice, "--", "--else-", 1)
	}
	return fmt.Errorf("--%s takes a whole key, but %q looks like a field: for a field, %s. If it is a key, add --literal-keys", flag, key, advice)
}

// parseJSON checks the JSON text of a flag.
func parseJSON(text string) (json.RawMessage, error) {
	if jsondoc.HasByteOrderMark([]byte(text)) {
		return nil, errors.New("the JSON begins with a byte order mark: save its file as UTF-8 without one")
	}
	if !json.Valid([]byte(text)) {
		return nil, fmt.Errorf(`%q is not JSON: put strings and names in double quotes, and the whole argument in single quotes`, text)
	}
	return json.RawMessage(text), nil
}

// fieldCondition parses FIELD=JSON, FIELD! or !FIELD.
func (s *shortTxn) fieldCondition(text string) error {
	const want = "want FIELD=JSON, FIELD! or !FIELD"
	subject, value, compares := strings.Cut(text, "=")
	subject, absent := strings.CutPrefix(subject, "!")
	subject, exists := strings.CutSuffix(subject, "!")
	key, field, err := parseField(subject)
	switch {
	case err != nil:
		return err
	case compares && (absent || exists || strings.TrimRight(field, "<>") != field):
		return errors.New(want + "; = is the only comparison, and --if-number tests bounds")
	case compares:
		v, err := parseJSON(value)
		s.step(func(t *client.Txn) { t.IfField(key, field, v) })
		return err
	case absent == exists:
		return errors.New(want)
	case absent:
		s.step(func(t *client.Txn) { t.IfFieldAbsent(key, field) })
	default:
		s.step(func(t *client.Txn) { t.IfFieldExists(key, field) })
	}
	return nil
}

// numberCondition parses KEY or FIELD, and the bounds after it.
func (s *shortTxn) numberCondition(text string) error {
	terms := strings.Split(text, ",")
	bounds, err := parseBounds(terms[1:])
	switch {
	case err != nil:
		return err
	case len(bounds) == 0:
		return errors.New("want min=N, max=N or both after the key and a comma")
	case !strings.Contains(terms[0], "#"):
		s.step(func(t *client.Txn) { t.IfNumber(terms[0], bounds...) })
		return nil
	}
	key, field, err := parseField(terms[0])
	s.step(func(t *client.Txn) { t.IfFieldNumber(key, field, bounds...) })
	return err
}

func (s *shortTxn) sumField(op func(*client.Txn, string, string, int64, ...client.Bound) *client.Txn) func(string) error {
	return func(text string) error {
		subject, _, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("want FIELD=BY[,min=N][,max=N]")
		}
		key, field, err := parseField(subject)
		if err != nil {
			return err
		}
		add := func(t *client.Txn, _ string, by int64, bounds ...client.Bound) *client.Txn {
			return op(t, key, field, by, bounds...)
		}
		return s.sum(add)(text)
	}
}

func (s *shortTxn) patch(op func(*client.Txn, string, any) *client.Txn) func(string) error {
	return func(text string) error {
		key, value, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("want KEY=JSON")
		}
		patch, err := parseJSON(value)
		s.step(func(t *client.Txn) { op(t, key, patch) })
		return err
	}
}
