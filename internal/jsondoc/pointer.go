package jsondoc

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
)

const (
	// MaxPointerBytes is the maximum length of a JSON Pointer, with its escapes.
	MaxPointerBytes = 256
	// MaxPointerSteps is the maximum number of names and indexes in a JSON Pointer.
	MaxPointerSteps = 16
)

// CheckPointer returns an error for users unless pointer is a JSON Pointer (RFC 6901) in valid UTF-8, with 1 to MaxPointerSteps steps
// and at most MaxPointerBytes bytes.
func CheckPointer(pointer []byte) error {
	_, err := parsePointer(pointer)
	return err
}

// Steps returns the unescaped steps of a pointer. Its errors are those of CheckPointer.
func Steps(pointer string) ([]string, error) { return parsePointer([]byte(pointer)) }

// parsePointer returns the unescaped steps of a pointer.
func parsePointer(pointer []byte) ([]string, error) {
	switch {
	case len(pointer) == 0:
		return nil, errors.New(`the JSON Pointer is empty; name a member, such as "/status"`)
	case len(pointer) > MaxPointerBytes:
		return nil, fmt.Errorf("the JSON Pointer is %d bytes long, and the limit is %d; use shorter names", len(pointer), MaxPointerBytes)
	case !isUTF8(pointer):
		return nil, fmt.Errorf("the JSON Pointer %q is not valid UTF-8; encode it in UTF-8", pointer)
	case pointer[0] != '/':
		return nil, fmt.Errorf("%q is not a JSON Pointer, which begins each step with a slash; write %q", pointer, propose(string(pointer)))
	}
	steps := strings.Split(string(pointer[1:]), "/")
	if len(steps) > MaxPointerSteps {
		return nil, fmt.Errorf("the JSON Pointer %q has %d steps, and the limit is %d; nest the member less deeply",
			pointer, len(steps), MaxPointerSteps)
	}
	for i, step := range steps {
		if strings.Count(step, "~") != strings.Count(step, "~0")+strings.Count(step, "~1") {
			return nil, fmt.Errorf(`the JSON Pointer %q has an invalid escape; within a name, write "~0" for "~" and "~1" for "/"`, pointer)
		}
		// This order turns "~01" into "~1", and not into "/".
		steps[i] = strings.ReplaceAll(strings.ReplaceAll(step, "~1", "/"), "~0", "~")
	}
	return steps, nil
}

// propose returns the pointer that a user probably means by a URI fragment, a JSONPath or a dotted path.
func propose(path string) string {
	if strings.HasPrefix(path, "#/") {
		if decoded, err := url.PathUnescape(path); err == nil {
			path = decoded
		}
		return path[1:]
	}
	if strings.Contains(path, "/") {
		return "/" + path
	}
	if path == "$" || path == "#" || strings.HasPrefix(path, "$.") || strings.HasPrefix(path, "$[") {
		path = path[1:]
	}
	steps := strings.FieldsFunc(path, func(r rune) bool { return strings.ContainsRune(`.[]'"`, r) })
	if len(steps) == 0 {
		return "/status"
	}
	return "/" + strings.ReplaceAll(strings.Join(steps, "/"), "~", "~0")
}

// arrayIndex returns the index that a step spells, or -1 if it is no valid index of any array. "-" and "01" are not.
func arrayIndex(step string) int64 {
	if step == "" || len(step) > 18 || len(step) > 1 && step[0] == '0' {
		return -1
	}
	var index int64
	for _, c := range []byte(step) {
		if !isDigit(c) {
			return -1
		}
		index = index*10 + int64(c-'0')
	}
	return index
}
