package datacmd

import (
	"errors"
	"strings"
	"testing"
)

// TestImportSeesShorterFile shows that a file that loses rows after its check is not taken for whole.
func TestImportSeesShorterFile(t *testing.T) {
	var last error
	for _, err := range new(importFlags).items(strings.NewReader("key,value\na,1\n"), 2) {
		last = err
	}
	if !errors.Is(last, errChanged) {
		t.Errorf("%v", last)
	}
}
