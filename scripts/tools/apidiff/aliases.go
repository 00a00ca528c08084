package main

import (
	"go/types"
	"strings"
)

// followAliases handles the types of old that have moved to another package and left an alias in today. Programs still compile after
// such a move, but package apidiff reports it as a change, and does not look at the type. So followAliases gives each of these types its
// released package and name back. Then apidiff compares its fields and methods like those of any other type. undo reverts that.
//
// The same holds for a released alias whose type has left an internal package: no program could name that package.
func followAliases(old, today *types.Package) (undo func()) {
	saved := make(map[*types.TypeName]types.TypeName)
	adopt := func(alias, as *types.TypeName) {
		if moved, ok := types.Unalias(alias.Type()).(*types.Named); ok && moved.Obj().Pkg() != as.Pkg() {
			saved[moved.Obj()] = *moved.Obj()
			*moved.Obj() = *types.NewTypeName(as.Pos(), as.Pkg(), as.Name(), moved)
		}
	}
	for _, name := range old.Scope().Names() {
		was, _ := old.Scope().Lookup(name).(*types.TypeName)
		is, _ := today.Scope().Lookup(name).(*types.TypeName)
		if was == nil || is == nil {
			continue
		}
		if was.IsAlias() {
			from := types.Unalias(was.Type()).String()
			if !strings.Contains(from, "/internal/") || from == types.Unalias(is.Type()).String() {
				continue
			}
			if to := forwarded(was); to != "" && to == forwarded(is) { // that package compares the type
				if named, ok := types.Unalias(was.Type()).(*types.Named); ok {
					adopt(is, named.Obj())
				}
				continue
			}
			adopt(was, was)
		}
		adopt(is, is)
	}
	return func() {
		for name, original := range saved {
			*name = original
		}
	}
}

// forwarded returns the name in an importable package that an alias stands for, or "".
func forwarded(name *types.TypeName) string {
	if alias, ok := name.Type().(*types.Alias); ok && !strings.Contains(alias.Rhs().String(), "/internal/") {
		return alias.Rhs().String()
	}
	return ""
}
