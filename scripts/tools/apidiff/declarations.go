package main

import (
	"bytes"
	"fmt"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// declarer turns compiled packages into Go source without function bodies. The source has the exported names of the promised packages,
// and every type that those lead to, unless it is in the standard library.
type declarer struct {
	standard map[string]bool // by import path
	files    map[*types.Package]*file
}

// file is the source of one package.
type file struct {
	pkg          *types.Package
	imports      map[string]string // the import path of each name that the source uses for a package
	declarations map[string]string // by the declared name; a type's includes its methods
}

// declare returns the source of the promised packages and of those that they need, by import path.
func declare(promised map[string]*types.Package, standard map[string]bool) map[string][]byte {
	d := declarer{standard: standard, files: make(map[*types.Package]*file)}
	for _, path := range slices.Sorted(maps.Keys(promised)) {
		pkg := promised[path]
		d.fileOf(pkg) // it may export nothing
		for _, name := range pkg.Scope().Names() {
			if obj := pkg.Scope().Lookup(name); obj.Exported() {
				d.add(obj)
			}
		}
	}
	sources := make(map[string][]byte)
	for pkg, f := range d.files {
		sources[pkg.Path()] = f.source()
	}
	return sources
}

func (d *declarer) fileOf(pkg *types.Package) *file {
	if d.files[pkg] == nil {
		d.files[pkg] = &file{pkg: pkg, imports: make(map[string]string), declarations: make(map[string]string)}
	}
	return d.files[pkg]
}

// add declares a name at the level of a package, and all types that its declaration mentions.
func (d *declarer) add(obj types.Object) {
	if obj.Pkg() == nil || d.standard[obj.Pkg().Path()] {
		return
	}
	f := d.fileOf(obj.Pkg())
	if _, known := f.declarations[obj.Name()]; known {
		return
	}
	f.declarations[obj.Name()] = "" // a type may mention itself
	f.declarations[obj.Name()] = d.declaration(f, obj)
}

func (d *declarer) declaration(f *file, obj types.Object) string {
	switch obj := obj.(type) {
	case *types.Const:
		return d.constant(f, obj)
	case *types.Var:
		return fmt.Sprintf("var %s %s\n", obj.Name(), d.spell(f, obj.Type()))
	case *types.Func:
		return d.function(f, obj)
	case *types.TypeName:
		return d.typeName(f, obj)
	default:
		panic(fmt.Sprintf("a package declares %v", obj))
	}
}

// constant keeps the exact value, and for an untyped constant also its kind.
func (d *declarer) constant(f *file, c *types.Const) string {
	value := c.Val().ExactString()
	basic := c.Type().Underlying().(*types.Basic) // only basic types have constants
	switch {
	case basic.Kind() == types.UntypedRune:
		value = `'\x00' + ` + value
	case basic.Info()&types.IsFloat != 0:
		value = "1.0 * " + value // the value may be a fraction such as 1/3
	}
	if basic.Info()&types.IsUntyped != 0 {
		return fmt.Sprintf("const %s = %s\n", c.Name(), value)
	}
	return fmt.Sprintf("const %s %s = %s\n", c.Name(), d.spell(f, c.Type()), value)
}

// function declares a function or a method. It leaves out the names of parameters and results, because the compiler invents some that are
// no identifiers.
func (d *declarer) function(f *file, fn *types.Func) string {
	sig, head := fn.Signature(), fn.Name()
	if sig.Recv() != nil {
		head = "(" + d.spell(f, sig.Recv().Type()) + ") " + head
	}
	var typeParams []string
	for p := range sig.TypeParams().TypeParams() {
		typeParams = append(typeParams, p.Obj().Name()+" "+d.spell(f, p.Constraint()))
	}
	if len(typeParams) > 0 {
		head += "[" + strings.Join(typeParams, ", ") + "]"
	}
	plain := types.NewSignatureType(nil, nil, nil, unnamed(sig.Params()), unnamed(sig.Results()), sig.Variadic())
	return fmt.Sprintf("func %s%s {}\n", head, strings.TrimPrefix(d.spell(f, plain), "func"))
}

func unnamed(t *types.Tuple) *types.Tuple {
	var variables []*types.Var
	for v := range t.Variables() {
		variables = append(variables, types.NewParam(v.Pos(), v.Pkg(), "", v.Type()))
	}
	return types.NewTuple(variables...)
}

// typeName declares an alias, or a type with its methods.
func (d *declarer) typeName(f *file, name *types.TypeName) string {
	head := d.spell(f, name.Type()) // it includes the type parameters
	if alias, ok := name.Type().(*types.Alias); ok {
		return fmt.Sprintf("type %s = %s\n", head, d.spell(f, alias.Rhs()))
	}
	named := name.Type().(*types.Named)
	lines := []string{fmt.Sprintf("type %s %s\n", head, d.spell(f, withOpaqueFields(named)))}
	for m := range named.Methods() {
		if m.Exported() || inInterface(m) {
			lines = append(lines, d.function(f, m))
		}
	}
	return strings.Join(lines, "")
}

// withOpaqueFields returns the underlying type of t. If that is a struct, each unexported field that is not embedded becomes an int or a
// func(). Other packages can only tell whether such a field is comparable, and its real type would draw in most of the implementation.
// A generic struct stays as it is, because its type arguments may decide whether it is comparable.
func withOpaqueFields(t *types.Named) types.Type {
	s, ok := t.Underlying().(*types.Struct)
	if !ok || t.TypeParams().Len() > 0 {
		return t.Underlying()
	}
	fields := slices.Collect(s.Fields())
	tags := make([]string, len(fields))
	for i, field := range fields {
		if field.Exported() || field.Embedded() {
			tags[i] = s.Tag(i)
			continue
		}
		var opaque types.Type = types.Typ[types.Int]
		if !types.Comparable(field.Type()) {
			opaque = types.NewSignatureType(nil, nil, nil, nil, nil, false)
		}
		fields[i] = types.NewField(field.Pos(), field.Pkg(), field.Name(), opaque, false)
	}
	return types.NewStruct(fields, tags)
}

// inInterface reports whether an interface in the package of m has a method with its name. Only then does an unexported method matter to
// other packages: it decides whether its type implements that interface.
func inInterface(m *types.Func) bool {
	scope := m.Pkg().Scope()
	return slices.ContainsFunc(scope.Names(), func(name string) bool {
		t := scope.Lookup(name).Type()
		return types.IsInterface(t) && types.NewMethodSet(t).Lookup(m.Pkg(), m.Name()) != nil
	})
}

// spell returns t as the source of f writes it, and declares the types that it mentions.
func (d *declarer) spell(f *file, t types.Type) string {
	d.addMentioned(t)
	return types.TypeString(t, f.nameOf)
}

func (d *declarer) addMentioned(t types.Type) {
	switch t := t.(type) {
	case *types.Named:
		d.add(t.Origin().Obj())
	case *types.Alias:
		d.add(t.Origin().Obj())
	}
	for _, part := range parts(t) {
		d.addMentioned(part)
	}
}

// parts returns the types that appear directly in the spelling of t.
func parts(t types.Type) (all []types.Type) {
	switch t := t.(type) {
	case *types.Basic, *types.TypeParam:
	case generic:
		if t.TypeArgs().Len() > 0 {
			return slices.Collect(t.TypeArgs().Types())
		}
		for p := range t.TypeParams().TypeParams() {
			all = append(all, p.Constraint())
		}
	case *types.Map:
		return []types.Type{t.Key(), t.Elem()}
	case interface{ Elem() types.Type }: // a pointer, a slice, an array or a channel
		return []types.Type{t.Elem()}
	case *types.Signature:
		return []types.Type{t.Params(), t.Results()}
	case *types.Tuple:
		for v := range t.Variables() {
			all = append(all, v.Type())
		}
	case *types.Struct:
		for field := range t.Fields() {
			all = append(all, field.Type())
		}
	case *types.Interface:
		all = slices.Collect(t.EmbeddedTypes())
		for m := range t.ExplicitMethods() {
			all = append(all, m.Type())
		}
	case *types.Union:
		for term := range t.Terms() {
			all = append(all, term.Type())
		}
	default:
		panic(fmt.Sprintf("%v is a type of the unknown kind %T", t, t))
	}
	return all
}

// generic is a named type or an alias, both of which may have type parameters.
type generic interface {
	TypeParams() *types.TypeParamList
	TypeArgs() *types.TypeList
}

// nameOf imports pkg, and returns its name in the file. It adds underscores to a name that is taken.
func (f *file) nameOf(pkg *types.Package) string {
	if pkg == f.pkg {
		return ""
	}
	for name := pkg.Name(); ; name += "_" {
		if path, taken := f.imports[name]; path == pkg.Path() || !taken && f.pkg.Scope().Lookup(name) == nil {
			f.imports[name] = pkg.Path()
			return name
		}
	}
}

func (f *file) source() []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "package %s\n", f.pkg.Name())
	for _, name := range slices.Sorted(maps.Keys(f.imports)) {
		fmt.Fprintf(&b, "import %s %q\n", name, f.imports[name])
	}
	for _, name := range slices.Sorted(maps.Keys(f.declarations)) {
		b.WriteString(f.declarations[name])
	}
	return b.Bytes()
}
