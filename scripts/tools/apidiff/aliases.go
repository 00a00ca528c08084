package main

import "go/types"

// followAliases handles the types of old that have moved to another package and left an alias in today. Programs still compile after
// such a move, but package apidiff reports it as a change, and does not look at the type. So followAliases gives each of these types its
// released package and name back. Then apidiff compares its fields and methods like those of any other type. undo reverts that.
func followAliases(old, today *types.Package) (undo func()) {
	saved := make(map[*types.TypeName]types.TypeName)
	for _, name := range old.Scope().Names() {
		was, _ := old.Scope().Lookup(name).(*types.TypeName)
		is, _ := today.Scope().Lookup(name).(*types.TypeName)
		if was == nil || was.IsAlias() || is == nil {
			continue
		}
		if moved, ok := types.Unalias(is.Type()).(*types.Named); ok && moved.Obj().Pkg() != today {
			saved[moved.Obj()] = *moved.Obj()
			*moved.Obj() = *types.NewTypeName(is.Pos(), today, name, moved)
		}
	}
	return func() {
		for name, original := range saved {
			*name = original
		}
	}
}
