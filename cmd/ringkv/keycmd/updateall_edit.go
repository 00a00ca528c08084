package keycmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/jsondoc"
)

// recordEdit is what --copy and --patch of update-all do to each record.
type recordEdit struct {
	copies []fieldCopy
	patch  json.RawMessage // compact; nil without the flag
}

// fieldCopy has two JSON Pointers.
type fieldCopy struct{ from, to string }

func (e *recordEdit) addCopy(text string) error {
	from, to, ok := strings.Cut(text, "=")
	switch {
	case !ok:
		return errors.New("want FROM=TO, such as /weight=/grams")
	case from == to:
		return errors.New("FROM and TO are the same field")
	}
	e.copies = append(e.copies, fieldCopy{from, to})
	return cmp.Or(jsondoc.CheckPointer([]byte(from)), jsondoc.CheckPointer([]byte(to)))
}

func (e *recordEdit) setPatch(text string) error {
	if e.patch != nil {
		return errors.New("the flag is given twice: put all fields into one object")
	}
	patch, err := parseJSON(text)
	if err != nil {
		return err
	}
	var compact bytes.Buffer
	err = cmp.Or(jsondoc.CheckPatch(patch), json.Compact(&compact, patch))
	e.patch = compact.Bytes()
	return err
}

// check refuses an edit that does nothing, or that writes a field twice.
func (e *recordEdit) check() error {
	if len(e.copies) == 0 && string(e.basePatch()) == "{}" {
		return errors.New("nothing would change: give --patch, --copy or both")
	}
	patch := e.basePatch()
	for _, c := range e.copies {
		var err error
		if patch, err = withMember(patch, c.to, []byte("null")); err != nil {
			return fmt.Errorf("--copy writes %s, and so does --patch or another --copy: leave one of them out", plain(c.to))
		}
	}
	return nil
}

func (e *recordEdit) basePatch() []byte {
	if e.patch == nil {
		return []byte("{}")
	}
	return e.patch
}

// String describes the edit to its progress key, so it must stay the same in later releases.
func (e *recordEdit) String() string {
	var text strings.Builder
	for _, c := range e.copies {
		text.WriteString("copy " + c.from + "=" + c.to + "\n")
	}
	return text.String() + "patch " + string(e.basePatch())
}

// apply returns the edited record, and the result for UpdateAll. That is nil if the record stays the same.
//
// A patch cannot store null, and merges an object into the old one. So for such a copy, the patch only removes the old field. The copy is
// added afterwards, and the whole record is written.
func (e *recordEdit) apply(record []byte) (edited []byte, result any, err error) {
	patch := e.basePatch()
	afterwards := map[string][]byte{}
	for _, c := range e.copies {
		value, err := jsondoc.Lookup(record, []byte(c.from))
		if errors.Is(err, jsondoc.ErrAbsent) {
			continue
		}
		if err != nil {
			return nil, nil, fmt.Errorf("a name on the way to %s occurs twice", plain(c.from))
		}
		if old, _ := jsondoc.Lookup(record, []byte(c.to)); bytes.Equal(old, value) {
			continue
		}
		if err := checkParents(record, c.to); err != nil {
			return nil, nil, err
		}
		if value[0] == '{' || value[0] == 'n' {
			afterwards[c.to] = value
			value = []byte("null")
		}
		if patch, err = withMember(patch, c.to, value); err != nil {
			return nil, nil, err
		}
	}
	edited, err = jsondoc.MergeKeepingArrays(record, patch)
	if array, ok := errors.AsType[*jsondoc.ArrayError](err); ok {
		return nil, nil, errors.New(jsondoc.ArrayAdvice(jsondoc.MemberPointer(patch, array.Member)))
	}
	for _, c := range e.copies {
		if value := afterwards[c.to]; value != nil && err == nil {
			edited, err = withMember(edited, c.to, value)
		}
	}
	if err != nil {
		return nil, nil, err
	}
	unedited, _ := jsondoc.Merge(record, []byte("{}")) // compact, as edited is
	switch {
	case bytes.Equal(edited, unedited):
		return edited, nil, nil
	case len(afterwards) > 0:
		return edited, client.Replacement(edited), nil
	}
	return edited, json.RawMessage(patch), nil
}

// checkParents refuses a copy into a field that is no object, which a patch would replace by one.
func checkParents(record []byte, pointer string) error {
	for parent, _, _ := strings.CutLast(pointer, "/"); parent != ""; parent, _, _ = strings.CutLast(parent, "/") {
		if value, err := jsondoc.Lookup(record, []byte(parent)); err == nil && value[0] != '{' && value[0] != 'n' {
			return fmt.Errorf("a copy to %s would destroy the value of %s, which is no object: correct the record, or copy to another field",
				plain(pointer), plain(parent))
		}
	}
	return nil
}

// withMember adds a member to an object, with the objects on the way to it. It fails if the member exists, or if the way has no object.
func withMember(object []byte, pointer string, value []byte) ([]byte, error) {
	step, rest, nested := strings.Cut(pointer[1:], "/")
	names, _ := jsondoc.Steps("/" + step) // the flag has checked the pointer
	inner, err := jsondoc.Lookup(object, []byte("/"+step))
	switch {
	case errors.Is(err, jsondoc.ErrAbsent):
		inner = []byte("{}")
	case err != nil || !nested:
		return nil, cmp.Or(err, errors.New("the member exists"))
	default:
		removal, _ := json.Marshal(map[string]any{names[0]: nil})
		object, _ = jsondoc.Merge(object, removal) // Lookup has checked the object
	}
	if nested {
		if value, err = withMember(inner, "/"+rest, value); err != nil {
			return nil, err
		}
	}
	return jsondoc.Extend(object, []jsondoc.Member{{Name: []byte(names[0]), Value: value}})
}
