// Package filesearch finds marked text in the files of a node, for the tests of erasure.
//
// It searches the raw bytes of each file. In a table of the engine it also searches each block after decompression, and each key with the
// prefix that the table omits. It shares no code with the engine, and uses neither the manifest nor the index of a table. So it also finds
// what the engine no longer reads.
package filesearch

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// ErrDamaged is returned when a table has been written to its end, and a part of it cannot be decoded. The search may have missed marks.
var ErrDamaged = errors.New("the table is complete, but cannot be decoded")

// Find searches all files below dir. For each text that matches marks it returns the files that contain it, sorted, relative to dir and
// with slashes. An expression that begins with a literal is much faster than others.
//
// A node may run meanwhile: a file that vanishes is skipped. After ErrDamaged the result still has all that was found in any file.
func Find(dir string, marks *regexp.Regexp) (map[string][]string, error) {
	found := make(map[string][]string)
	var damage []error
	root := os.DirFS(dir)
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		var content []byte
		if err == nil && entry.Type().IsRegular() {
			content, err = fs.ReadFile(root, name)
		}
		if errors.Is(err, fs.ErrNotExist) && name != "." {
			return nil
		}
		if err != nil {
			return err
		}
		inFile, err := FindIn(name, content, marks)
		damage = append(damage, err)
		for _, mark := range inFile {
			found[mark] = append(found[mark], name)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("search %s: %w", dir, err)
	}
	for _, files := range found {
		slices.Sort(files)
	}
	return found, errors.Join(damage...)
}

// FindIn returns the distinct texts in one file that match marks, sorted. The name says whether the file is a table. Of a half-written
// table it decodes the blocks that are complete. After ErrDamaged the result has what was found nevertheless.
func FindIn(name string, content []byte, marks *regexp.Regexp) ([]string, error) {
	found := make(map[string]bool)
	search := func(text []byte) {
		for _, mark := range marks.FindAll(text, -1) {
			found[string(mark)] = true
		}
	}
	search(content)
	var err error
	if strings.Contains(filepath.Base(name), ".sst") { // a copy may have a further suffix
		if err = searchTable(content, search); err != nil {
			err = fmt.Errorf("search %s: %w", name, err)
		}
	}
	return slices.Sorted(maps.Keys(found)), err
}
