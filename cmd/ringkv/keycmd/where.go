package keycmd

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

const whereForms = "FIELD=VALUE, FIELD>=VALUE, FIELD<VALUE, FIELD! or !FIELD"

// whereFlags is the conditions of --where and --where-null, by field.
type whereFlags []*fieldTests

// fieldTests is all that the flags ask of one field. Its values stay text until the end, because a later flag may give the type.
type fieldTests struct {
	fieldindex.Field           // Type is "" if no flag has one
	in               []*string // nil stands for --where-null
	start, end       string    // "" for no bound
	present, absent  bool      // whether FIELD! and !FIELD were given
}

// add parses one value of --where. The first =, < or > ends the field, so a value may contain any character.
func (w *whereFlags) add(text string) error {
	at := strings.IndexAny(text, "=<>")
	if at < 0 {
		return w.addPresence(text)
	}
	short, test := text[:at], text[at:]
	if err := refuseComparison(short, test); err != nil {
		return err
	}
	t, err := w.of(short)
	if err != nil {
		return err
	}
	if value, ok := strings.CutPrefix(test, ">="); ok {
		return setBound(&t.start, value)
	}
	if value, ok := strings.CutPrefix(test, "<"); ok {
		return setBound(&t.end, value)
	}
	t.in = append(t.in, new(test[1:]))
	return nil
}

// reversedOperator matches => and =< before a number or a time. Other values may begin with markup.
var reversedOperator = regexp.MustCompile(`^=[<>]-?[0-9]`)

// refuseComparison refuses the operators of other languages, which would become a part of the field or of the value, and match nothing.
func refuseComparison(short, test string) error {
	switch {
	case strings.HasPrefix(short, "!"), strings.HasSuffix(short, "!"), strings.HasPrefix(test, "<>"):
		return errors.New("there is no negation: repeat --where FIELD=VALUE for each value that you want, and add --where-null FIELD for null")
	case strings.HasPrefix(test, "<="):
		return errors.New("there is no <=, because the end of a range is exclusive: use < with the first value that you do not want")
	case test[0] == '>' && !strings.HasPrefix(test, ">="):
		return errors.New("there is no >, because the start of a range is inclusive: use >= with the first value that you want")
	case reversedOperator.MatchString(test) && !strings.HasSuffix(short, ":text"):
		return errors.New("a range has >= and <. If the value begins with > or <, give the type: FIELD:text=>VALUE")
	case strings.HasPrefix(test, "==") && !strings.HasSuffix(short, ":text"):
		return errors.New("equality has a single =. If the value begins with =, give the type: FIELD:text==VALUE")
	case strings.HasSuffix(short, " "):
		return errors.New("write no spaces around the comparison. If the name of the field ends with a space, add its type after that")
	}
	return nil
}

func setBound(bound *string, value string) error {
	switch {
	case value == "":
		return errors.New("the bound is empty: give one, or leave the flag out")
	case *bound != "":
		return errors.New("the field has this bound already: a range has one >= and one <")
	}
	*bound = value
	return nil
}

// addPresence parses FIELD! and !FIELD.
func (w *whereFlags) addPresence(text string) error {
	short, absent := strings.CutPrefix(text, "!")
	present := false
	if !absent {
		short, present = strings.CutSuffix(text, "!")
	}
	if !absent && !present {
		return errors.New("want " + whereForms + ". Put the condition in single quotes, or the shell takes < and > for redirections")
	}
	t, err := w.of(short)
	if err != nil {
		return err
	}
	t.present = t.present || present
	t.absent = t.absent || absent
	if t.present && t.absent {
		return errors.New("a field cannot be both present and absent: leave one condition out")
	}
	return nil
}

// addNull parses one value of --where-null.
func (w *whereFlags) addNull(short string) error {
	t, err := w.of(short)
	if err == nil {
		t.in = append(t.in, nil)
	}
	return err
}

// of returns the tests of a field in its short form. A type holds for all of them.
func (w *whereFlags) of(short string) (*fieldTests, error) {
	f, err := parseTypedField(short, "")
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(*w, func(t *fieldTests) bool { return t.Pointer == f.Pointer })
	if i < 0 {
		i = len(*w)
		*w = append(*w, &fieldTests{Field: f})
	}
	t := (*w)[i]
	t.Type = cmp.Or(t.Type, f.Type)
	if f.Type != "" && f.Type != t.Type {
		return nil, fmt.Errorf("an earlier condition gives %s the type %s: use one type for a field", plain(t.Pointer), t.Type)
	}
	return t, nil
}

// filters converts the values to the types of their fields. It checks them as a node does, so that its errors can name the flags.
func (w whereFlags) filters() (all []client.Filter, _ error) {
	for _, t := range w {
		f := fieldindex.Field{Pointer: t.Pointer, Type: cmp.Or(t.Type, fieldindex.Text)}
		values, valuesErr := t.values(f)
		if err := cmp.Or(valuesErr, t.checkRange(f)); err != nil {
			return nil, err
		}
		if len(values) > 0 {
			all = append(all, client.In(shortForm(f), values...))
		}
		if t.hasRange() {
			all = append(all, client.Between(shortForm(f), anyBound(bound(f.Type, t.start)), anyBound(bound(f.Type, t.end))))
		}
		if t.present {
			all = append(all, client.Exists(shortForm(f)))
		}
		if t.absent {
			all = append(all, client.Absent(shortForm(f)))
		}
	}
	if len(all) > api.MaxFilters {
		const text = "--where has %d conditions, and the limit is %d: leave some out. The values of one field count once, and so does its range"
		return nil, fmt.Errorf(text, len(all), api.MaxFilters)
	}
	return all, nil
}

func (t *fieldTests) hasRange() bool { return t.start != "" || t.end != "" }

// values converts and checks the alternatives.
func (t *fieldTests) values(f fieldindex.Field) (values []any, _ error) {
	if len(t.in) > api.MaxFilterValues {
		const text = "--where has %d values for %s, and the limit is %d: use a range, or run the command several times"
		return nil, fmt.Errorf(text, len(t.in), plain(f.Pointer), api.MaxFilterValues)
	}
	for _, text := range t.in {
		value := operand(f.Type, text)
		if _, err := f.AppendOperand(nil, value, "a value of --where"); err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, nil
}

func (t *fieldTests) checkRange(f fieldindex.Field) error {
	if t.hasRange() && slices.Contains(t.in, nil) {
		return fmt.Errorf("--where-null %s cannot be combined with a range of that field, because no range includes null: "+
			"run the command once for each", plain(f.Pointer))
	}
	low, high, err := f.Range(bound(f.Type, t.start), bound(f.Type, t.end), "")
	if e, ok := errors.AsType[*fieldindex.InputError](err); ok {
		return &fieldindex.InputError{Where: "a bound of --where", Detail: e.Detail}
	}
	if string(low) > string(high) {
		return fmt.Errorf("--where gives %s a lower bound above its upper bound, when both are compared as %s: "+
			"exchange them, or give another type", plain(f.Pointer), f.Type)
	}
	return err
}

// meantType returns the type that the bounds suggest, if the flags give none. As text, 9 is above 10, and two spellings of an instant differ.
func (t *fieldTests) meantType() fieldindex.Type {
	if t.Type != "" || !t.hasRange() {
		return ""
	}
	for _, meant := range []fieldindex.Type{fieldindex.Decimal, fieldindex.Time} {
		if _, _, err := (fieldindex.Field{Type: meant}).Range(bound(meant, t.start), bound(meant, t.end), ""); err == nil {
			return meant
		}
	}
	if _, err := time.Parse(time.DateOnly, cmp.Or(t.start, t.end)); err == nil { // as text, it ignores the zones of the records
		return fieldindex.Time
	}
	return ""
}
