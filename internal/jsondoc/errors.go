package jsondoc

import "errors"

var (
	// ErrNotJSON is returned when a document is not RFC 8259 text in valid UTF-8, begins with a byte order mark, or has more than MaxDepth
	// levels, and when a name that is looked up occurs twice in its object. Merge and Extend also return it for anything but an object.
	ErrNotJSON = errors.New("the value is not a valid JSON document")

	// ErrAbsent is returned by Lookup when the member is absent, and by Set when the object or array element that it needs is absent.
	ErrAbsent = errors.New("the document has no such member")

	// ErrTooDeep is returned when the result would have more than MaxDepth levels.
	ErrTooDeep = errors.New("the result would have more than 128 levels of objects and arrays")
)

// ArrayError is returned by MergeKeepingArrays when the patch would replace an array by an object with only numeric names.
type ArrayError struct {
	// Member is the member of the patch that names the array. Members count from 1 in the order of the text, at all levels, but not
	// inside arrays. It is shorter than a pointer, and MemberPointer converts it.
	Member uint32
}

func (*ArrayError) Error() string {
	return "the patch would replace an array by an object with only numeric names"
}
