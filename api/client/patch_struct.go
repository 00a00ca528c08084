package client

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/api"
)

// encodePatch is encodeJSON for a patch. It refuses a struct with a zero field that is encoded: Order{Status: "paid"} would set the amount
// to 0 and remove the lines, and nothing tells such a field from one that the caller has set.
func encodePatch(patch any) ([]byte, error) {
	text, err := encodeJSON(patch)
	if _, isText := patch.(json.RawMessage); err != nil || isText {
		return text, err
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber() // a number may be beyond the range of a float
	var encoded any
	if err := decoder.Decode(&encoded); err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	if field := zeroField(reflect.ValueOf(patch), encoded); field != "" {
		const detail = "is zero, and would overwrite the stored member: tag it omitzero to leave that member alone. " +
			"To store a zero, use a pointer to it, or a map"
		return nil, &api.InvalidError{Where: "the field " + strings.TrimPrefix(field, ".") + " of the patch", Detail: detail}
	}
	return text, nil
}

// zeroField returns the path in Go of a zero field in v that has a member in encoded, or "" if there is none. encoded is the decoded JSON
// of v, so it shows what tags and marshalers have left out. Arrays are not searched, since a patch replaces them as a whole.
func zeroField(v reflect.Value, encoded any) string {
	object, _ := encoded.(map[string]any)
	if len(object) == 0 {
		return ""
	}
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	members := membersOf(v)
	for _, name := range slices.Sorted(maps.Keys(object)) {
		m, found := members[name]
		if !found {
			continue
		}
		if m.isField && m.value.IsZero() {
			return m.path
		}
		if inner := zeroField(m.value, object[name]); inner != "" {
			return m.path + inner
		}
	}
	return ""
}

// goMember is a field of a struct, or an element of a map.
type goMember struct {
	path    string // as in .Status or ["status"]
	value   reflect.Value
	isField bool
}

// membersOf returns the members of a struct or a map by their names in JSON.
func membersOf(v reflect.Value) map[string]goMember {
	members := make(map[string]goMember)
	if v.Kind() == reflect.Struct {
		addFields(members, v)
	}
	if v.Kind() == reflect.Map {
		for key, value := range v.Seq2() {
			name := nameOfKey(key)
			members[name] = goMember{"[" + strconv.Quote(name) + "]", value, false}
		}
	}
	return members
}

// addFields adds the fields of a struct, with those of embedded structs. As in encoding/json, the least deeply embedded field gets a
// name, and at one depth a field whose tag has that name. The elements of an embedded map get the names that are left.
func addFields(members map[string]goMember, v reflect.Value) {
	visited := make(map[reflect.Type]bool) // a struct may embed a pointer to its own type
	var fallbacks []goMember
	for structs := []goMember{{value: v}}; len(structs) > 0; {
		var embedded []goMember
		level := make(map[string]goMember)
		for _, s := range structs {
			if s.value.Kind() == reflect.Map {
				fallbacks = append(fallbacks, s)
			} else if !visited[s.value.Type()] {
				visited[s.value.Type()] = true
				embedded = append(embedded, addOwnFields(level, s)...)
			}
		}
		maps.Copy(level, members)
		maps.Copy(members, level)
		structs = embedded
	}
	for _, m := range fallbacks {
		for name, element := range membersOf(m.value) {
			if _, taken := members[name]; !taken {
				element.path = m.path + element.path
				members[name] = element
			}
		}
	}
}

// addOwnFields adds the fields that the struct s declares, and returns the structs and maps whose members it promotes.
func addOwnFields(members map[string]goMember, s goMember) (embedded []goMember) {
	for field, value := range s.value.Fields() {
		tag, path := field.Tag.Get("json"), s.path+"."+field.Name
		tagged, options, _ := strings.Cut(tag, ",")
		name := cmp.Or(tagged, field.Name)
		_, taken := members[name]
		kind := reflect.Indirect(value).Kind()
		embeds := field.Anonymous && kind == reflect.Struct
		if field.IsExported() && slices.Contains(strings.Split(options, ","), "embed") {
			embeds = kind == reflect.Struct || kind == reflect.Map
		}
		switch {
		case tag == "-", !field.IsExported() && !embeds:
		case embeds && tagged == "":
			embedded = append(embedded, goMember{path, reflect.Indirect(value), true})
		case tagged != "" || !taken:
			members[name] = goMember{path, value, true}
		}
	}
	return embedded
}

// nameOfKey returns the name that encoding/json gives the key of a map. Its rules for other keys than strings differ between releases of
// Go, so the encoder itself is asked.
func nameOfKey(key reflect.Value) string {
	if key.Kind() == reflect.String {
		return key.String()
	}
	if !key.CanInterface() {
		return ""
	}
	alone := reflect.MakeMap(reflect.MapOf(key.Type(), reflect.TypeFor[bool]()))
	alone.SetMapIndex(key, reflect.ValueOf(true))
	text, _ := json.Marshal(alone.Interface()) // after an error the key has no name
	var object map[string]bool
	_ = json.Unmarshal(text, &object)
	for name := range object {
		return name
	}
	return ""
}
