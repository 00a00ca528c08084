package main

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"strings"
)

var testFunction = regexp.MustCompile(`^(Test|Fuzz)($|[^a-z])`)

// sourceFile is a Go file of the repository.
type sourceFile struct {
	*ast.File
	dir    string
	isTest bool
}

// parseSources returns the files of all modules and platforms whose names have a suffix.
func parseSources(tree fs.FS, suffix string) (files []sourceFile, err error) {
	err = fs.WalkDir(tree, ".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, suffix) {
			return err
		}
		source, err := fs.ReadFile(tree, file)
		if err != nil {
			return err
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, source, parser.ParseComments)
		if err != nil {
			return err
		}
		files = append(files, sourceFile{parsed, path.Dir(file), strings.HasSuffix(file, "_test.go")})
		return nil
	})
	return files, err
}

// testsIn returns the tests, the fuzz targets and the examples with output.
func testsIn(files []sourceFile) (tests []name) {
	for _, file := range files {
		if !file.isTest {
			continue
		}
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if ok && f.Recv == nil && f.Name.Name != "TestMain" && testFunction.MatchString(f.Name.Name) {
				tests = append(tests, name{file.dir, f.Name.Name})
			}
		}
		for _, example := range doc.Examples(file.File) {
			if example.Output != "" || example.EmptyOutput {
				tests = append(tests, name{file.dir, "Example" + example.Name})
			}
		}
	}
	return tests
}
