package jsondoc

import (
	"bytes"
	"fmt"
	"strings"
)

// MergeKeepingArrays is Merge, but returns an *ArrayError if the patch would replace an array by an object with only numeric names.
// Whoever writes {"lines":{"0":{"picked":true}}} means an element, as in the pointer /lines/0, and RFC 7396 would discard all elements.
//
// A numeric name is one or more digits, which may follow a minus sign. The object needs at least one such name. Its other names count
// only if their values are not null, since the result lacks those that are. The error is about the first such array of the document.
func MergeKeepingArrays(doc, patch []byte) ([]byte, error) { return merge(doc, patch, true) }

// HasNumericObject reports whether there is a document for which MergeKeepingArrays returns an *ArrayError with this patch.
func HasNumericObject(patch []byte) bool {
	p, err := parsePatch(patch)
	if err != nil {
		return false
	}
	for i := 1; i < len(p.edits); i++ {
		if p.isNumericObject(i) {
			return true
		}
	}
	return false
}

// MemberPointer returns the JSON Pointer of ArrayError.Member. It returns "" if the patch has no such member.
func MemberPointer(patch []byte, member uint32) string {
	p, err := parsePatch(patch)
	if err != nil || int64(member) >= int64(len(p.edits)) {
		return ""
	}
	pointer, escape := "", strings.NewReplacer("~", "~0", "/", "~1")
	for i := int(member); i > 0; i = int(p.edits[i].parent) {
		pointer = "/" + escape.Replace(string(p.nameOf(i))) + pointer
	}
	return pointer
}

// ArrayAdvice explains an *ArrayError to users. pointer is the result of MemberPointer.
func ArrayAdvice(pointer string) string {
	return fmt.Sprintf("the patch would replace the array %.256q by an object with only numeric names. To change an element, send the whole "+
		"new array. To store this object, first set the array to null, by another patch in the same transaction", pointer)
}

// isNumericObject reports whether the value of the edit parent is an object with only numeric names.
func (p *parsedPatch) isNumericObject(parent int) bool {
	found := false
	for i := parent + 1; i < int(p.edits[parent].end); i = int(p.edits[i].end) {
		switch {
		case isNumeric(p.nameOf(i)):
			found = true
		case !p.edits[i].deletes:
			return false
		}
	}
	return found
}

// nameOf returns the unescaped name of an edit, or nil if it has a lone surrogate. The next call may overwrite it.
func (p *parsedPatch) nameOf(i int) []byte {
	name, ok := p.Unquote(p.text[p.edits[i].start:p.edits[i].nameEnd])
	if !ok {
		return nil
	}
	return name
}

func isNumeric(name []byte) bool {
	digits := bytes.TrimPrefix(name, []byte("-"))
	return len(digits) > 0 && !bytes.ContainsFunc(digits, func(r rune) bool { return r < '0' || r > '9' })
}
