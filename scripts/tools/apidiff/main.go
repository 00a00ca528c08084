// Command apidiff compares the exported Go API of packages with that of released commits, and fails if a program that uses a
// released one would no longer compile. It needs the history of the repository.
//
//	apidiff -released DIR [-root DIR]
//
// DIR of -released has a directory for each released commit, and corrections.txt with the differences that are meant. packages.txt in
// the directory of a commit has the patterns of the packages that it promises. Commands and internal packages are left out.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

func main() {
	root := flag.String("root", ".", "directory of the repository")
	released := flag.String("released", "", "directory with the snapshots of the released commits")
	flag.Parse()
	breaks, err := compareAll(*root, *released)
	if err != nil {
		fmt.Fprintln(os.Stderr, "apidiff:", err)
		os.Exit(1)
	}
	for _, b := range breaks {
		fmt.Println(b)
	}
	if len(breaks) > 0 {
		fmt.Printf("Programs that use the released API no longer compile. Keep what they use, beside the new if need be.\n"+
			"If a difference is no break, add its line with the reason to %s.\n", filepath.Join(*released, "corrections.txt"))
		os.Exit(1)
	}
}

// compareAll returns what the packages in root lack of any released commit.
func compareAll(root, released string) (breaks []string, err error) {
	corrections, err := readCorrections(filepath.Join(released, "corrections.txt"))
	if err != nil {
		return nil, err
	}
	today, err := load(root, []string{"./..."})
	if err != nil {
		return nil, err
	}
	commits, err := os.ReadDir(released)
	if err != nil {
		return nil, err
	}
	for _, commit := range commits {
		if !commit.IsDir() {
			continue
		}
		patterns, err := os.ReadFile(filepath.Join(released, commit.Name(), "packages.txt"))
		if err != nil {
			return nil, err
		}
		before, err := loadCommit(root, commit.Name(), strings.Fields(string(patterns)))
		if err != nil {
			return nil, err
		}
		for _, path := range slices.Sorted(maps.Keys(before)) {
			for _, change := range incompatible(before[path], today[path]) {
				line := "go " + path + " " + change
				if !slices.ContainsFunc(corrections, func(c string) bool { return strings.HasPrefix(line, c) }) {
					breaks = append(breaks, fmt.Sprintf("%s (since %s)", line, commit.Name()))
				}
			}
		}
	}
	return breaks, nil
}

// incompatible returns the changes of a package that break programs. today is nil if the package is gone.
func incompatible(old, today *types.Package) (changes []string) {
	if today == nil {
		return []string{"is gone"}
	}
	defer followAliases(old, today)()
	for _, change := range apidiff.Changes(old, today).Changes {
		if !change.Compatible {
			changes = append(changes, change.Message)
		}
	}
	return changes
}

// readCorrections returns how the differences begin that are meant: the lines of a file, each without its reason behind " # ".
func readCorrections(name string) (corrections []string, err error) {
	b, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(b)) {
		if thing, _, ok := strings.Cut(line, " # "); ok {
			corrections = append(corrections, thing)
		}
	}
	return corrections, nil
}

// loadCommit returns the packages, by import path, as they were at a commit.
func loadCommit(root, commit string, packages []string) (map[string]*types.Package, error) {
	dir, err := os.MkdirTemp("", "apidiff-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	archive := filepath.Join(dir, "source.tar")
	for _, args := range [][]string{
		{"git", "-C", root, "archive", "--output", archive, commit},
		{"tar", "-x", "-C", dir, "-f", archive},
	} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("source of commit %s: %w\n%sgit fetch --unshallow gets the history", commit, err, out)
		}
	}
	return load(dir, packages)
}

// load returns the packages in root that other modules can import, by import path.
func load(root string, packages []string) (map[string]*types.Package, error) {
	// -trimpath: the build cache knows the packages of a commit again, whatever directory they are in.
	cmd := exec.Command("go", append([]string{"list", "-trimpath", "-export", "-deps", "-json=ImportPath,Name,Export,DepOnly"}, packages...)...)
	cmd.Dir, cmd.Stderr = root, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list %s: %w", strings.Join(packages, " "), err)
	}
	exports := make(map[string]string)
	var paths []string
	for list := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p struct {
			ImportPath, Name, Export string
			DepOnly                  bool
		}
		if err := list.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		exports[p.ImportPath] = p.Export
		if !p.DepOnly && p.Name != "main" && p.Export != "" && !slices.Contains(strings.Split(p.ImportPath, "/"), "internal") {
			paths = append(paths, p.ImportPath)
		}
	}
	from := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	loaded := make(map[string]*types.Package)
	for _, path := range paths {
		if loaded[path], err = from.Import(path); err != nil {
			return nil, err
		}
	}
	return loaded, nil
}
