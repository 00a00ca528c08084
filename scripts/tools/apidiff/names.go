package main

import (
	"fmt"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// listName is the file with the new names that are meant, beside corrections.txt.
const listName = "new-names.txt"

// mayGrow reports whether a package, named relative to the module, needs no reason for a new name: the wire types, the SDK, and the simulator,
// whose external test reads every count.
func mayGrow(pkg string) bool {
	return pkg == "api" || pkg == "api/client" || strings.HasPrefix(pkg, "api/client/") || pkg == "internal/test/sim"
}

// newNames returns the exported names of today that old lacks, sorted and relative to the module: "cluster/network/gossip", "cluster.Node" or
// "cluster.Node.Level". A new package stands for all its names, and a new type for its methods and fields.
func newNames(module string, old, today map[string]*types.Package) (names []string) {
	for path, pkg := range today {
		short := strings.TrimPrefix(path, module+"/")
		switch {
		case mayGrow(short):
		case old[path] == nil:
			names = append(names, short)
		default:
			for _, name := range newInPackage(old[path], pkg) {
				names = append(names, short+"."+name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// newInPackage leaves out the methods and fields that an alias or an embedded type takes from another importable package. They count there.
func newInPackage(old, today *types.Package) (names []string) {
	for _, name := range today.Scope().Names() {
		was, is := old.Scope().Lookup(name), today.Scope().Lookup(name)
		if !is.Exported() {
			continue
		}
		if was == nil {
			if !isValueOfReleasedType(is, old) {
				names = append(names, name)
			}
			continue
		}
		for _, m := range members(is) {
			own := m.Pkg() == today || m.Pkg() != nil && isInternal(m.Pkg().Path())
			if own && lookup(was, m.Name()) == nil {
				names = append(names, name+"."+m.Name())
			}
		}
	}
	return names
}

// isValueOfReleasedType reports whether obj is a constant that extends an enumeration of its package, which old has too.
func isValueOfReleasedType(obj types.Object, old *types.Package) bool {
	_, constant := obj.(*types.Const)
	named, ok := types.Unalias(obj.Type()).(*types.Named)
	if !constant || !ok {
		return false
	}
	typ := named.Obj()
	return typ.Pkg() == obj.Pkg() && typ.Exported() && old.Scope().Lookup(typ.Name()) != nil
}

// members returns the exported methods and fields of a type, including promoted ones. Other objects have none.
func members(obj types.Object) (found []types.Object) {
	if _, ok := obj.(*types.TypeName); !ok {
		return nil
	}
	candidates := make(map[string]bool)
	collectNames(obj.Type(), candidates, make(map[types.Type]bool))
	for name := range candidates {
		if m := lookup(obj, name); m != nil && m.Exported() {
			found = append(found, m)
		}
	}
	return found
}

// lookup returns the method or field that a name selects in a variable of obj's type, or nil.
func lookup(obj types.Object, name string) types.Object {
	m, _, _ := types.LookupFieldOrMethod(obj.Type(), true, nil, name)
	return m
}

// collectNames adds the names of the methods and fields of t and of the types that it embeds.
func collectNames(t types.Type, names map[string]bool, seen map[types.Type]bool) {
	if p, ok := types.Unalias(t).(*types.Pointer); ok {
		t = p.Elem()
	}
	if seen[t] {
		return
	}
	seen[t] = true
	for _, receiver := range []types.Type{t, types.NewPointer(t)} { // a pointer to an interface has no methods
		for m := range types.NewMethodSet(receiver).Methods() {
			names[m.Obj().Name()] = true
		}
	}
	s, ok := t.Underlying().(*types.Struct)
	if !ok {
		return
	}
	for f := range s.Fields() {
		names[f.Name()] = true
		if f.Embedded() {
			collectNames(f.Type(), names, seen)
		}
	}
}

// checkNewNames returns a problem for each new name that list lacks, and for each entry of list without a reason or without a new name.
// list is the text of the file listName.
func checkNewNames(names []string, list string) (problems []string) {
	unused := make(map[string]bool)
	for line := range strings.Lines(list) {
		name, reason, _ := strings.Cut(line, "#")
		name = strings.TrimSpace(name)
		if name == "" {
			continue
		}
		if strings.TrimSpace(reason) == "" {
			problems = append(problems, fmt.Sprintf(`%s gives no reason for %s: write "%s # REASON"`, listName, name, name))
		}
		unused[name] = true
	}
	for _, name := range names {
		if !unused[name] {
			problems = append(problems, fmt.Sprintf(
				`%s is newly exported outside api and the SDK: put it under internal/, unexport it, or add "%s # REASON" to %s`, name, name, listName))
		}
		delete(unused, name)
	}
	for _, name := range slices.Sorted(maps.Keys(unused)) {
		problems = append(problems, fmt.Sprintf("%s lists %s, which is no new name that needs a reason: delete the line", listName, name))
	}
	return problems
}
