package keycmd

import (
	"encoding/json"
	"strings"
	"unicode/utf8"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/jsondoc"
)

// parseTypedField parses and checks POINTER[:TYPE].
func parseTypedField(short string, usual fieldindex.Type) (fieldindex.Field, error) {
	f, err := fieldindex.ParseField(short, usual)
	if err == nil {
		_, err = jsondoc.ParsePath(f.Pointer)
	}
	return f, err
}

// fieldsFlag is a repeatable flag that names fields.
func fieldsFlag(fields *[]fieldindex.Field, usual fieldindex.Type) *stepFlag {
	return &stepFlag{form: "POINTER[:TYPE]", set: func(short string) error {
		f, err := parseTypedField(short, usual)
		*fields = append(*fields, f)
		return err
	}}
}

// shortForm always has the type, because the usual one depends on where the field is used.
func shortForm(f fieldindex.Field) string { return f.Pointer + ":" + string(f.Type) }

func shortForms(fields []fieldindex.Field) (forms []string) {
	for _, f := range fields {
		forms = append(forms, shortForm(f))
	}
	return forms
}

// spellingAdvice says what to do about a field of a flag that no record has.
func spellingAdvice(flag, pointer string) string {
	if strings.Contains(pointer, ",") {
		return "Repeat " + flag + " for each field"
	}
	return "Check its spelling and letter case"
}

// operand returns the JSON of a flag's value for a field of a type. Text that has no such JSON gives something that does not fit the type.
func operand(t fieldindex.Type, text *string) json.RawMessage {
	switch {
	case text == nil:
		return json.RawMessage("null")
	case !utf8.ValidString(*text):
		return json.RawMessage("[]")
	case (t.IsNumeric() || t == fieldindex.Boolean) && !strings.Contains(*text, "null"):
		return json.RawMessage(*text)
	}
	quoted, _ := json.Marshal(*text) // cannot fail for text
	return quoted
}

// bound is operand for a bound of a range. It returns nil for "", which stands for no bound.
func bound(t fieldindex.Type, text string) json.RawMessage {
	if text == "" {
		return nil
	}
	return operand(t, &text)
}

// anyBound returns a bound for package client, in which only an untyped nil means none.
func anyBound[T string | json.RawMessage](value T) any {
	if len(value) == 0 {
		return nil
	}
	return value
}

// isNull reports whether a JSON value is null or absent.
func isNull(value []byte) bool { return value == nil || string(value) == "null" }
