package jsondoc

// Lookup returns the member or array element of doc that pointer names, without the white space around it. The result aliases doc.
// It returns ErrAbsent also if a step meets a scalar, or is no valid index of its array.
func Lookup(doc, pointer []byte) (member []byte, err error) {
	steps, err := parsePointer(pointer)
	if err != nil {
		return nil, err
	}
	f, err := find(doc, steps)
	if err != nil {
		return nil, err
	}
	if !f.found {
		return nil, ErrAbsent
	}
	return f.place.of(doc), nil
}

// Set returns a compact copy of doc in which the member or existing array element that pointer names is the scalar member.
// An absent member of an existing object is added last. Set creates nothing else, and returns ErrAbsent instead.
func Set(doc, pointer, member []byte) ([]byte, error) {
	steps, err := parsePointer(pointer)
	if err != nil {
		return nil, err
	}
	member, err = parseScalar(member)
	if err != nil {
		return nil, err
	}
	f, err := find(doc, steps)
	if err != nil {
		return nil, err
	}
	if !f.found && !f.addable {
		return nil, ErrAbsent
	}
	out := make([]byte, 0, len(doc)+len(pointer)+len(member)+len(`,"":`))
	out = appendCompact(out, doc[:f.place.start])
	if f.addable {
		out = appendName(out, []byte(steps[len(steps)-1]))
	}
	out = append(out, member...)
	return appendCompact(out, doc[f.place.end:]), nil
}

// finder follows a pointer while it validates a document.
type finder struct {
	scanner
	unquoter
	found   bool // place is the value that the pointer names
	addable bool // only the last step is absent, and place is the empty range before the closing brace of its object
	place   span
}

func find(doc []byte, steps []string) (*finder, error) {
	f := &finder{scanner: scanner{text: doc}}
	f.descend(steps)
	return f, f.finishDocument()
}

// descend consumes one value, to which the steps are relative.
func (f *finder) descend(steps []string) {
	switch c := f.peek(); {
	case len(steps) == 0:
		f.place = f.value()
		f.found = true
	case c == '{':
		f.object(steps)
	case c == '[':
		f.array(steps)
	default:
		f.value()
	}
}

func (f *finder) object(steps []string) {
	seen := false
	f.enter()
	for f.next() {
		switch name, ok := f.Unquote(f.name.of(f.text)); {
		case !ok || string(name) != steps[0]:
			f.value()
		case seen:
			f.fail()
		default:
			seen = true
			f.descend(steps[1:])
		}
	}
	if !seen && len(steps) == 1 {
		f.place = span{f.pos - 1, f.pos - 1}
		f.addable = true
	}
}

func (f *finder) array(steps []string) {
	index := arrayIndex(steps[0])
	f.enter()
	for i := int64(0); f.next(); i++ {
		if i == index {
			f.descend(steps[1:])
		} else {
			f.value()
		}
	}
}
