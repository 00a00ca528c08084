package keyspace

// Draft is a value in a form that commands change in place, such as a hash. A View keeps it from one command to the next, and encodes it
// only when the bytes are needed. So many changes of one value take linear time.
type Draft interface {
	// Size returns the length of the encoded value.
	Size() int
	// Memory returns the bytes that the draft has allocated and still holds.
	Memory() int
	// Encode returns the value. Later changes leave these bytes alone.
	Encode() []byte
	// Clone returns a draft whose changes leave this one alone.
	Clone() Draft
}

// Draft returns the draft of a key. If the View has none, parse makes it of the key's state, or returns nil.
func (v *View) Draft(key []byte, parse func(Item) Draft) Draft {
	it, e := v.Describe(key), v.entry(key)
	if v.err != nil {
		return parse(it)
	}
	if e.draft != nil {
		return e.draft
	}
	d := parse(e.Item)
	if it.Exists { // an absent key can still get any type
		e.draft = d
		v.count(e)
	}
	return d
}

// PutDraft is Put with KeepTTL, for a draft. A command must call it, or Delete, after it has changed one.
func (v *View) PutDraft(key []byte, d Draft, contentType string) {
	v.CheckValue(d.Size())
	v.replace(v.use(key), Item{Exists: true, ContentType: contentType, TTL: v.Describe(key).TTL}, d)
}

func (e *entry) value() []byte {
	if e.draft != nil {
		return e.draft.Encode()
	}
	return e.Value
}
