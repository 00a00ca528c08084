package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// area is code that a promise rests on, and the packages whose tests should hold its guards.
type area struct {
	name  string
	files []string // patterns
	tests []string
}

func areas() []area {
	in := func(dir, names string) (patterns []string) {
		for name := range strings.FieldsSeq(names) {
			patterns = append(patterns, dir+"/"+name+".go")
		}
		return patterns
	}
	return []area{
		{"readindex", in("cluster/replication/readindex", "*"), []string{"cluster/replication/readindex"}},
		{
			"reads",
			slices.Concat(in("cluster/replication/keyread", "*"), in("cluster/replication/executor", "reads view* follower batch leaderships request"),
				in("cluster/replication/router", "*"), in("cluster/requests/pinned", "*"), in("cluster/requests/tokens", "tokens"),
				in("cluster/requests/keys", "store txns read* batch* watchstart"),
				in("cluster/requests/listing", "list* scan* snapshot snapshotlocal")),
			[]string{
				"cluster/replication/keyread", "cluster/replication/executor", "cluster/replication/router", "cluster/requests/pinned",
				"cluster/requests/keys", "cluster/requests/listing", "cluster/requests/tokens", "cluster",
			},
		},
		{"access", in("api/server", "access dispatch origin plain token longrequest"), []string{"api/server"}},
		{"repeats", in("api/client", "attempt outcome transact merge many* batch learned credential update"), []string{"api/client"}},
		{
			"damage",
			slices.Concat(in("storage/badgerdb", "aside block cursor index large lost* mend rebuild remains salvage table view scrub"),
				in("cluster/replication/worker", "damage* giveup haltedlog losses repair")),
			[]string{"storage/badgerdb", "cluster/replication/worker", "cluster"},
		},
	}
}

// guard is a condition under which code returns early, fails or tries again. Each operand of a || is a guard of its own.
type guard struct {
	file, function, condition string
	line                      int
	checksRights              bool
	start, end                int // offsets of the condition
}

// rightsCheck matches a function of api/server that checks a right. Its guards belong to the area "access", in whichever file it is.
var rightsCheck = regexp.MustCompile(`\b(may(Read|Write|Change|Transact|Use|Range|\()|permittedKey|senderOf)`)

// guards returns the guards of an area, ordered by file and position.
func (a area) guards(root string) (found []guard, err error) {
	patterns := a.files
	if a.name == "access" {
		patterns = []string{"api/server/*.go"}
	}
	for _, pattern := range patterns {
		names, _ := filepath.Glob(filepath.Join(root, pattern)) // the patterns are well formed
		for _, name := range names {
			file := path.Join(path.Dir(pattern), filepath.Base(name))
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			text, err := os.ReadFile(name)
			if err != nil {
				return nil, err
			}
			inFile, err := findGuards(file, string(text))
			if err != nil {
				return nil, err
			}
			whole := slices.ContainsFunc(a.files, func(p string) bool { ok, _ := path.Match(p, file); return ok })
			found = append(found, slices.DeleteFunc(inFile, func(g guard) bool { return !whole && !g.checksRights })...)
		}
	}
	return found, nil
}

// findGuards returns the conditions of the if statements and cases that leave their function or their round of a loop.
func findGuards(file, text string) (found []guard, err error) {
	positions := token.NewFileSet()
	parsed, err := parser.ParseFile(positions, file, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	source := func(n ast.Node) string {
		return strings.Join(strings.Fields(text[n.Pos()-parsed.FileStart:n.End()-parsed.FileStart]), " ")
	}
	var function guard // what the guards of the current function have in common
	var add func(init ast.Stmt, cond ast.Expr)
	add = func(init ast.Stmt, cond ast.Expr) {
		if or, ok := cond.(*ast.BinaryExpr); ok && or.Op == token.LOR {
			add(init, or.X)
			add(init, or.Y)
			return
		}
		g := function
		g.condition, g.line = source(cond), positions.Position(cond.Pos()).Line
		g.start, g.end = int(cond.Pos()-parsed.FileStart), int(cond.End()-parsed.FileStart)
		if init != nil {
			g.condition = source(init) + "; " + g.condition
		}
		found = append(found, g)
	}
	ast.Inspect(parsed, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			function = guard{file: file, function: n.Name.Name, checksRights: rightsCheck.MatchString(source(n))}
		case *ast.IfStmt:
			if leaves(n.Body.List) {
				add(n.Init, n.Cond)
			}
		case *ast.SwitchStmt:
			for _, statement := range n.Body.List {
				if c, _ := statement.(*ast.CaseClause); n.Tag == nil && leaves(c.Body) {
					for _, cond := range c.List {
						add(nil, cond)
					}
				}
			}
		}
		return true
	})
	return found, nil
}

func leaves(body []ast.Stmt) bool {
	if len(body) == 0 {
		return false
	}
	switch body[len(body)-1].(type) {
	case *ast.ReturnStmt, *ast.BranchStmt:
		return true
	}
	return false
}

// Environment variables of a test binary with switchable guards.
const (
	offVariable   = "GUARD_OFF"   // number of the guard that never holds
	firedVariable = "GUARD_FIRED" // file that gets the number of each guard that holds
)

// guardFile is added to every package that has guards.
const guardFile = `package %s

import (
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
)

var (
	guardOff, _ = strconv.Atoi(os.Getenv(%q))
	guardsFired [%d]atomic.Bool
)

func guardHolds(n int) bool {
	if !guardsFired[n].Load() && !guardsFired[n].Swap(true) {
		if f, err := os.OpenFile(os.Getenv(%q), os.O_WRONLY|os.O_APPEND, 0); err == nil {
			fmt.Fprintln(f, n)
			f.Close()
		}
	}
	return n != guardOff
}
`

// switchable returns the files in which guard i can be switched off by the number i+1.
func switchable(root string, guards []guard) (map[string]string, error) {
	type insertion struct {
		at   int
		text string
	}
	insertions := map[string][]insertion{}
	for i, g := range guards {
		insertions[g.file] = append(insertions[g.file], insertion{g.start, "("}, insertion{g.end, fmt.Sprintf(") && guardHolds(%d)", i+1)})
	}
	changed := map[string]string{}
	for file, list := range insertions {
		content, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			return nil, err
		}
		text := string(content)
		slices.SortFunc(list, func(a, b insertion) int { return b.at - a.at })
		for _, in := range list {
			text = text[:in.at] + in.text + text[in.at:]
		}
		changed[file] = text
		changed[path.Join(path.Dir(file), "switchableguards.go")] = fmt.Sprintf(guardFile, path.Base(path.Dir(file)), offVariable, len(guards)+1, firedVariable)
	}
	return changed, nil
}
