package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
)

// switchVariable is the environment variable that names the bug to switch on.
const switchVariable = "MUTATION"

// switchFile is added to every package that has a bug.
const switchFile = `package %s

import "os"

var activeMutation = os.Getenv(%q)
`

// mutate returns the files that put all bugs into the repository at root, by their paths in it.
func mutate(root string, bugs []*bug) (map[string]string, error) {
	changed := map[string]string{}
	var failures error
	for _, b := range bugs {
		for _, e := range b.edits {
			if err := e.apply(root, b.name, changed); err != nil {
				failures = errors.Join(failures, fmt.Errorf("%w; adapt %q in internal/test/mutation/%s.txt", err, b.name, b.list))
			}
		}
	}
	return changed, failures
}

func (e edit) apply(root, name string, changed map[string]string) error {
	text, ok := changed[e.file]
	if !ok {
		content, err := os.ReadFile(filepath.Join(root, e.file))
		if err != nil {
			return err
		}
		text = string(content)
	}
	if n := strings.Count(text, e.from); n != 1 {
		return fmt.Errorf("%s has `%s` %d times, want once", e.file, e.from, n)
	}
	text = strings.Replace(text, e.from, strings.ReplaceAll(e.to, switchWord, fmt.Sprintf("(activeMutation == %q)", name)), 1)
	parsed, err := parser.ParseFile(token.NewFileSet(), e.file, text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	changed[e.file] = text
	changed[path.Join(path.Dir(e.file), "activemutation.go")] = fmt.Sprintf(switchFile, parsed.Name.Name, switchVariable)
	return nil
}

// writeOverlay writes the changed files into dir, and returns the file for the go command's flag -overlay.
func writeOverlay(root, dir string, changed map[string]string) (string, error) {
	replace := map[string]string{}
	for file, text := range changed {
		file = filepath.Join(root, file) // so that the builds of releases, which are elsewhere, get no bug
		replace[file] = filepath.Join(dir, strconv.Itoa(len(replace))+".go")
		if err := os.WriteFile(replace[file], []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	content, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, content, 0o600)
}
