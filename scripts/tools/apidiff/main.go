// Command apidiff compares the exported Go API of packages with that of released commits, and fails if a program that uses a
// released one would no longer compile. It also fails if a name outside api and the SDK is exported that the latest release lacks,
// unless new-names.txt gives the reason. The simulator and new constants of released types need none. It needs the history of the repository.
//
//	apidiff -released DIR [-root DIR]
//	apidiff -record DIR -root DIR
//
// DIR of -released has a directory for each released commit, new-names.txt, and corrections.txt with the differences that are meant.
// The directory of a commit has a record of its API, go-api.txtar.gz, so the comparison compiles no release.
//
// With -record, the command writes that file into the directory of a commit, whose source is in -root. packages.txt in that directory
// has the patterns of the packages that the commit promises. Commands and internal packages are left out.
package main

import (
	"flag"
	"fmt"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/exp/apidiff"
)

func main() {
	root := flag.String("root", ".", "directory of the repository")
	released := flag.String("released", "", "directory with the snapshots of the released commits")
	record := flag.String("record", "", "directory of a released commit: record the API of -root there, and compare nothing")
	flag.Parse()
	var found findings
	var err error
	if *record != "" {
		err = writeRecord(*root, *record)
	} else {
		found, err = compareAll(*root, *released)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "apidiff:", err)
		os.Exit(1)
	}
	if len(found.breaks) > 0 {
		fmt.Println(strings.Join(found.breaks, "\n"))
		fmt.Printf("Programs that use the released API no longer compile. Keep what they use, beside the new if need be.\n"+
			"If a difference is no break, add its line with the reason to %s.\n", filepath.Join(*released, "corrections.txt"))
	}
	if len(found.growth) > 0 {
		fmt.Println(strings.Join(found.growth, "\n"))
		fmt.Printf("Every later build must keep an exported name. %s explains its format.\n", filepath.Join(*released, listName))
	}
	if len(found.breaks)+len(found.growth) > 0 {
		os.Exit(1)
	}
}

// findings are the reasons to fail, a line each.
type findings struct {
	breaks []string // what today's packages lack of a release
	growth []string // see checkNewNames
}

// compareAll compares the packages in root with the released commits.
func compareAll(root, released string) (found findings, err error) {
	corrections, err := readCorrections(filepath.Join(released, "corrections.txt"))
	if err != nil {
		return found, err
	}
	list, err := os.ReadFile(filepath.Join(released, listName))
	if err != nil {
		return found, err
	}
	module, err := output(root, "go", "list", "-m")
	if err != nil {
		return found, err
	}
	commits, err := releases(root, released)
	if err != nil {
		return found, err
	}
	today, err := load(root)
	if err != nil {
		return found, err
	}
	for i, commit := range commits {
		before, err := readRecord(root, filepath.Join(released, commit))
		if err != nil {
			return found, err
		}
		if i == 0 {
			found.growth = checkNewNames(newNames(module, before, today), string(list))
		}
		for _, line := range breaks(before, today, corrections) {
			found.breaks = append(found.breaks, fmt.Sprintf("%s (since %s)", line, commit))
		}
	}
	return found, nil
}

// releases returns the released commits, the latest first. Each descends from those before it, so the latest has the most ancestors.
func releases(root, released string) ([]string, error) {
	entries, err := os.ReadDir(released)
	if err != nil {
		return nil, err
	}
	ancestors := make(map[string]int)
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		count, err := output(root, "git", "rev-list", "--count", e.Name(), "--")
		if err != nil {
			return nil, fmt.Errorf("%w\ngit fetch --unshallow gets the history", err)
		}
		if ancestors[e.Name()], err = strconv.Atoi(count); err != nil {
			return nil, err
		}
	}
	if len(ancestors) == 0 {
		return nil, fmt.Errorf("%s has no directory of a release", released)
	}
	return slices.SortedFunc(maps.Keys(ancestors), func(a, b string) int { return ancestors[b] - ancestors[a] }), nil
}

// output runs a program in dir, and returns what it prints, without white space at the ends.
func output(dir, program string, args ...string) (string, error) {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", program, strings.Join(args, " "), err)
	}
	return strings.TrimSpace(string(out)), nil
}

// breaks returns the incompatible changes of all packages that no correction covers.
func breaks(old, today map[string]*types.Package, corrections []string) (lines []string) {
	for _, path := range slices.Sorted(maps.Keys(old)) {
		for _, change := range incompatible(old[path], today[path]) {
			line := "go " + path + " " + change
			if !slices.ContainsFunc(corrections, func(c string) bool { return strings.HasPrefix(line, c) }) {
				lines = append(lines, line)
			}
		}
	}
	return lines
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
