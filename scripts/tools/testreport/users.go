package main

import (
	"go/ast"
	"path"
	"strconv"
	"strings"
)

// tierDir is the directory of package tier.
const tierDir = "internal/test/tier"

// symbol stands for all declarations with one name in one directory: functions, methods, types, variables and constants. Without a name it
// stands for the package as its importers see it.
type symbol struct{ dir, name string }

// users is a set of symbols that lead to some functions of package tier.
type users map[symbol]bool

// usersOfTier returns the symbols that mention one of the named functions of package tier, directly or through other symbols.
//
// It compares names and knows no types, so it may find too many. For example, a test that calls w.run counts as a user of every method
// run in its directory. A test that mentions another package counts as a user of all that this package has outside its test files.
func usersOfTier(files []sourceFile, functions ...string) users {
	mentionedBy := map[symbol][]symbol{}
	for _, file := range files {
		if file.dir == tierDir && !file.isTest {
			continue // its functions call each other, but tier.Search does not differ between the quick and the long tier
		}
		file.addMentions(mentionedBy)
	}
	var queue []symbol
	for _, function := range functions {
		queue = append(queue, symbol{tierDir, function})
	}
	found := users{}
	for ; len(queue) > 0; queue = queue[1:] {
		if s := queue[0]; !found[s] {
			found[s] = true
			queue = append(queue, mentionedBy[s]...)
		}
	}
	return found
}

// include reports whether a test is a user, or the code that runs before all tests of its package is one.
func (u users) include(test name) bool {
	return u[symbol{test.pkg, test.test}] || u[symbol{test.pkg, "TestMain"}] || u[symbol{test.pkg, "init"}]
}

// addMentions notes which symbols each declaration of the file mentions.
func (f sourceFile) addMentions(mentionedBy map[symbol][]symbol) {
	imported := f.importedDirs()
	add := func(declaration ast.Node, names ...*ast.Ident) {
		var declared []symbol
		for _, n := range names {
			declared = append(declared, symbol{f.dir, n.Name})
		}
		if !f.isTest {
			declared = append(declared, symbol{dir: f.dir})
		}
		for mentioned := range f.mentions(declaration, imported) {
			mentionedBy[mentioned] = append(mentionedBy[mentioned], declared...)
		}
	}
	ast.Inspect(f.File, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			add(node, node.Name)
		case *ast.TypeSpec:
			add(node, node.Name)
		case *ast.ValueSpec:
			add(node, node.Names...)
		default:
			return true
		}
		return false
	})
}

// mentions returns the symbols that a declaration may refer to.
func (f sourceFile) mentions(declaration ast.Node, imported map[string]string) map[symbol]bool {
	mentioned := map[symbol]bool{}
	ast.Inspect(declaration, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.Ident:
			if node.Name != "_" {
				mentioned[symbol{f.dir, node.Name}] = true
			}
		case *ast.SelectorExpr:
			if x, ok := node.X.(*ast.Ident); ok && imported[x.Name] != "" {
				mentioned[symbol{dir: imported[x.Name]}] = true
				mentioned[symbol{imported[x.Name], node.Sel.Name}] = true
			}
		}
		return true
	})
	return mentioned
}

// importedDirs returns the directories of the repository's packages that the file imports, by their names in the file.
func (f sourceFile) importedDirs() map[string]string {
	dirs := map[string]string{}
	for _, spec := range f.Imports {
		importPath, _ := strconv.Unquote(spec.Path.Value) // the parser has checked the literal
		dir, ours := strings.CutPrefix(importPath, module)
		switch {
		case !ours:
		case spec.Name != nil:
			dirs[spec.Name.Name] = dir
		default:
			dirs[path.Base(dir)] = dir
		}
	}
	return dirs
}
