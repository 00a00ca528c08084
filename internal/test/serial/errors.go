package serial

import "errors"

// ErrMalformed is returned for a history that was recorded incorrectly: two transactions have one ID, a value is appended twice
// to one key, a return is before its invocation, or the reads do not match the operations. It says nothing about the system
// under test.
var ErrMalformed = errors.New("malformed history")
