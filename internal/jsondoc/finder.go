package jsondoc

import "math/bits"

// MaxPaths is the maximum number of paths that one call of Finder.Find follows.
const MaxPaths = 64

// Path is a parsed JSON Pointer.
type Path []pathStep

// pathStep selects the member with a name in an object, and the element with an index in an array. The index is -1 if the name is none.
type pathStep struct {
	name  string
	index int64
}

// ParsePath parses a JSON Pointer. Its errors are those of CheckPointer.
func ParsePath(pointer string) (Path, error) {
	names, err := parsePointer([]byte(pointer))
	path := make(Path, len(names))
	for i, name := range names {
		path[i] = pathStep{name, arrayIndex(name)}
	}
	return path, err
}

// Found is what a path leads to in a document.
type Found struct {
	// Token is the value without the white space around it, and aliases the document. It is nil if the value is absent.
	Token []byte
	// Repeated says that a name on the path occurs twice in its object. Lookup returns ErrNotJSON for such a path.
	Repeated bool
}

// Finder is Lookup for several paths in one pass. It reuses its memory, so that it allocates nothing. The zero value is ready for use.
type Finder struct {
	scanner
	unquoter
	paths []Path
	found []Found
}

// pathSet has one bit for each element of Finder.paths.
type pathSet uint64

// Find sets found[i] to what paths[i] leads to. It returns ErrNotJSON unless doc is a valid document. A repeated name affects only the
// paths that lead through it.
func (f *Finder) Find(doc []byte, paths []Path, found []Found) error {
	if len(paths) > MaxPaths {
		panic("jsondoc: too many paths")
	}
	clear(found)
	f.scanner = scanner{text: doc, closers: f.closers[:0]}
	f.paths, f.found = paths, found
	f.walk(1<<len(paths)-1, 0)
	err := f.finishDocument()
	f.text, f.paths, f.found = nil, nil, nil
	return err
}

// walk consumes one value, to which the first steps of the active paths have led. depth is the number of those steps.
func (f *Finder) walk(active pathSet, depth int) {
	deeper := f.keep(active, func(p Path) bool { return len(p) > depth })
	c := f.peek()
	start := f.pos
	switch {
	case deeper != 0 && c == '{':
		f.walkObject(deeper, depth)
	case deeper != 0 && c == '[':
		f.walkArray(deeper, depth)
	default:
		f.value()
	}
	for ending := active &^ deeper; ending != 0; ending &= ending - 1 {
		f.found[ending.first()].Token = f.text[start:f.pos:f.pos]
	}
}

func (f *Finder) walkObject(active pathSet, depth int) {
	var seen pathSet
	f.enter()
	for f.next() {
		name, ok := f.text[f.name.start+1:f.name.end-1], true
		if f.lastEscape > f.name.start {
			name, ok = f.Unquote(f.name.of(f.text))
		}
		matching := f.keep(active, func(p Path) bool { return ok && isName(p[depth].name, name) })
		if matching == 0 {
			f.value()
			continue
		}
		for again := matching & seen; again != 0; again &= again - 1 {
			f.found[again.first()].Repeated = true
		}
		seen |= matching
		f.walk(matching, depth+1)
	}
}

// isName compares the first bytes itself, which saves a call for most names of the same length.
func isName(wanted string, name []byte) bool {
	return len(wanted) == len(name) && (wanted == "" || wanted[0] == name[0] && wanted == string(name))
}

func (f *Finder) walkArray(active pathSet, depth int) {
	f.enter()
	for i := int64(0); f.next(); i++ {
		f.walk(f.keep(active, func(p Path) bool { return p[depth].index == i }), depth+1)
	}
}

// keep returns those of the paths in s for which wanted holds.
func (f *Finder) keep(s pathSet, wanted func(Path) bool) pathSet {
	for rest := s; rest != 0; rest &= rest - 1 {
		if i := rest.first(); !wanted(f.paths[i]) {
			s &^= 1 << i
		}
	}
	return s
}

func (s pathSet) first() int { return bits.TrailingZeros64(uint64(s)) }
