package jsondoc

// Merge returns the compact result of applying a JSON Merge Patch (RFC 7396) to doc, which must be an object.
func Merge(doc, patch []byte) ([]byte, error) { return merge(doc, patch, false) }

func merge(doc, patch []byte, keepArrays bool) ([]byte, error) {
	p, err := parsePatch(patch)
	if err != nil {
		return nil, err
	}
	m := merger{scanner: scanner{text: doc}, patch: p, keepArrays: keepArrays}
	if m.peek() != '{' {
		return nil, ErrNotJSON
	}
	m.out = make([]byte, 0, len(doc)+len(patch))
	m.object(0)
	if err := m.finishDocument(); err != nil {
		return nil, err
	}
	// Each object and array of the patch has a counterpart at its level in the result. All else comes from the document.
	if p.deepest > MaxDepth {
		return nil, ErrTooDeep
	}
	if m.lostArray != 0 {
		return nil, &ArrayError{Member: uint32(m.lostArray)}
	}
	return m.out, nil
}

// merger writes the result of a patch while it validates the document. It recurses only into nested edits, so at most MaxDepth levels.
type merger struct {
	scanner
	unquoter
	patch *parsedPatch
	out   []byte

	keepArrays bool
	lostArray  int // with keepArrays, the first edit that has replaced an array by an object with only numeric names; otherwise 0
}

// object consumes an object of the document, and writes it merged with the value of the edit parent.
func (m *merger) object(parent int) {
	m.out = append(m.out, '{')
	m.enter()
	for m.next() {
		quoted := m.name.of(m.text)
		i := 0
		if name, ok := m.Unquote(quoted); ok {
			i = m.patch.child(parent, name)
		}
		if i == 0 {
			m.writeName(quoted)
			m.out = m.appendValue(m.out)
		} else {
			m.apply(i, quoted)
		}
	}
	m.closeObject(parent)
}

// apply consumes the value of a member of the document, and writes what the edit i makes of that member.
func (m *merger) apply(i int, quoted []byte) {
	e := &m.patch.edits[i]
	switch {
	case e.applied:
		m.fail()
	case e.deletes:
		m.value()
	case e.nested && m.peek() == '{':
		m.writeName(quoted)
		m.object(i)
	default:
		if m.keepArrays && m.lostArray == 0 && m.peek() == '[' && m.patch.isNumericObject(i) {
			m.lostArray = i
		}
		m.value()
		m.writeMember(quoted, i)
	}
	e.applied = true
}

// closeObject writes the members of the edit parent that the document lacks, and the closing brace.
func (m *merger) closeObject(parent int) {
	edits := m.patch.edits
	for i := parent + 1; i < int(edits[parent].end); i = int(edits[i].end) {
		if e := &edits[i]; !e.applied && !e.deletes {
			m.writeMember(m.patch.text[e.start:e.nameEnd], i)
		}
	}
	m.out = append(m.out, '}')
}

// writeMember writes a member with the value of the edit i. An object is merged into an empty one, which drops its null members.
func (m *merger) writeMember(quoted []byte, i int) {
	m.out = append(appendComma(m.out), quoted...)
	if e := &m.patch.edits[i]; !e.nested {
		m.out = appendCompact(m.out, m.patch.text[e.nameEnd:e.valueEnd]) // the colon and the value
		return
	}
	m.out = append(m.out, ':', '{')
	m.closeObject(i)
}

func (m *merger) writeName(quoted []byte) {
	m.out = append(appendComma(m.out), quoted...)
	m.out = append(m.out, ':')
}
