package jsondoc

import (
	"errors"
	"fmt"
)

// Member is a new member of an object.
type Member struct {
	Name  []byte // unescaped UTF-8
	Value []byte // any JSON text
}

// CheckExtension returns an error for users unless object is a JSON object, the names are valid UTF-8, and no name occurs twice among
// them and the object's top-level members. An object of more than MaxDepth levels passes, and fails in Extend.
func CheckExtension(object []byte, names [][]byte) error {
	all, err := topLevelNames(object)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !isUTF8(name) {
			return fmt.Errorf("the name %.100q is not valid UTF-8; encode it in UTF-8", name)
		}
		all = append(all, string(name))
	}
	seen := make(map[string]bool, len(all))
	for _, name := range all {
		if seen[name] {
			return fmt.Errorf("the name %.100q would occur twice in the object; give each member a name of its own", name)
		}
		seen[name] = true
	}
	return nil
}

// topLevelNames returns the unescaped names of an object, except those with a lone surrogate.
func topLevelNames(object []byte) ([]string, error) {
	s := scanner{text: object}
	if s.peek() != '{' {
		return nil, errors.New(`members can be added only to a JSON object; give one, such as {"order":9}`)
	}
	var names []string
	var u unquoter
	s.enter()
	for s.next() {
		if name, ok := u.Unquote(s.name.of(object)); ok {
			names = append(names, string(name))
		}
		s.value()
	}
	return names, s.finishRequest("the object")
}

// Extend returns a compact object with the members of object, followed by members. It does not compare names: CheckExtension does.
// It returns ErrNotJSON if object is no JSON object, a Name is not UTF-8, or a Value is no valid document. It returns ErrTooDeep if
// object has more than MaxDepth levels, or a Value has exactly that many.
func Extend(object []byte, members []Member) ([]byte, error) {
	size := len(object)
	for _, member := range members {
		size += len(`,"":`) + len(member.Name) + len(member.Value)
	}
	s := scanner{text: object}
	out := s.appendValue(make([]byte, 0, size))
	if !s.finish() || out[0] != '{' {
		return nil, ErrNotJSON
	}
	out = out[:len(out)-1]
	deepest := s.deepest
	for _, member := range members {
		s = scanner{text: member.Value}
		out = s.appendValue(appendName(out, member.Name))
		if s.finishDocument() != nil || !isUTF8(member.Name) {
			return nil, ErrNotJSON
		}
		deepest = max(deepest, 1+s.deepest)
	}
	if deepest > MaxDepth {
		return nil, ErrTooDeep
	}
	return append(out, '}'), nil
}
