package jsondoc

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"math/bits"
)

// CheckPatch returns an error for users unless patch is a JSON Merge Patch (RFC 7396) that is an object, and has no name twice in an
// object that the merge walks. The merge does not walk into arrays. A patch of more than MaxDepth levels passes, and fails in Merge.
func CheckPatch(patch []byte) error {
	_, err := parsePatch(patch)
	return err
}

// edit is a member of a patch. Its fields are narrow because cache misses dominate the time of a patch with 100,000 members.
type edit struct {
	start, nameEnd, valueEnd int32 // offsets in the patch; the name has its quotes, and valueEnd is unset if nested
	parent                   int32 // the index of the edit whose value contains this member
	end                      int32 // the index that follows this edit and all that its value contains
	nested                   bool  // the value is an object, whose members follow as edits
	deletes                  bool  // the value is null
	applied                  bool  // the document has a member of this name
}

// parsedPatch is a patch whose members can be found by name in constant time.
type parsedPatch struct {
	scanner
	unquoter
	edits     []edit   // in the order of the text; edits[0] stands for the patch itself
	duplicate []byte   // a name that occurs twice
	candidate unquoter // for matches, whose argument may be in the other unquoter's buffer

	// slots is one hash table for the members of all objects, with linear probing, and at most half full. A slot is 0, or has the index of
	// an edit in the bits of indexMask and a part of the hash in the others. Unlike a map for each object, it takes one allocation and
	// copies no name. The seed is random, so that no client can choose names that collide. It has no effect on any result.
	slots     []uint32
	indexMask uint32
	seed      maphash.Seed
}

func parsePatch(text []byte) (*parsedPatch, error) {
	const example = `give a JSON Merge Patch such as {"status":"paid","hold":null}`
	if len(text) > math.MaxInt32 {
		return nil, errors.New("the patch is 2 GiB or longer; split it")
	}
	p := &parsedPatch{scanner: scanner{text: text}, seed: maphash.MakeSeed()}
	first := p.peek()
	if first == '{' {
		// Each member has a colon, and at least four bytes up to that colon: {"":
		members := min(bytes.Count(text, []byte(":")), len(text)/4)
		p.edits = make([]edit, 1, 1+members)
		p.slots = make([]uint32, 1+2*members)
		p.indexMask = 1<<bits.Len(uint(members)) - 1
		p.object(0)
	} else {
		p.value()
	}
	switch err := p.finishRequest("the patch"); {
	case p.duplicate != nil:
		return nil, fmt.Errorf("the name %.100q occurs twice in one object of the patch; give it once", p.duplicate)
	case err != nil:
		return nil, err
	case first == '[':
		return nil, errors.New("this looks like a JSON Patch (RFC 6902); " + example)
	case first != '{':
		return nil, errors.New("the patch is not a JSON object; " + example)
	}
	return p, nil
}

// object consumes the object that is the value of edits[parent]. It recurses for at most MaxDepth levels.
func (p *parsedPatch) object(parent int) {
	p.enter()
	for p.next() {
		i := len(p.edits)
		p.edits = append(p.edits, edit{start: int32(p.name.start), nameEnd: int32(p.name.end), parent: int32(parent), end: int32(i + 1)})
		if name, ok := p.Unquote(p.name.of(p.text)); ok {
			p.insert(parent, name, i)
		}
		if p.peek() == '{' && len(p.closers) < MaxDepth {
			p.object(i)
		} else {
			p.edits[i].deletes = p.peek() == 'n'
			p.edits[i].valueEnd = int32(p.value().end)
		}
	}
	p.edits[parent].nested = true
	p.edits[parent].end = int32(len(p.edits))
}

func (p *parsedPatch) insert(parent int, name []byte, i int) {
	slot, tag := p.probe(parent, name)
	if *slot != 0 {
		p.duplicate = append([]byte{}, name...)
		p.fail()
		return
	}
	*slot = tag | uint32(i)
}

// child returns the index of the edit with an unescaped name in the value of edits[parent], or 0 if there is none.
func (p *parsedPatch) child(parent int, name []byte) int {
	slot, _ := p.probe(parent, name)
	return int(*slot & p.indexMask)
}

// probe returns the slot that holds a member, or else the empty slot where it belongs, and the bits of the hash that the slot keeps.
func (p *parsedPatch) probe(parent int, name []byte) (slot *uint32, tag uint32) {
	const odd = 0x9e3779b97f4a7c15 // two multiplications scatter equal names of different parents
	hash := (maphash.Bytes(p.seed, name) ^ uint64(parent)) * odd
	hash = (hash ^ hash>>32) * odd
	size := uint64(len(p.slots))
	tag = uint32(hash) &^ p.indexMask
	for at := (hash >> 32) * size >> 32; ; at++ {
		if at == size {
			at = 0
		}
		slot = &p.slots[at]
		if *slot == 0 || *slot&^p.indexMask == tag && p.matches(&p.edits[*slot&p.indexMask], parent, name) {
			return slot, tag
		}
	}
}

func (p *parsedPatch) matches(e *edit, parent int, name []byte) bool {
	if int(e.parent) != parent {
		return false
	}
	own, _ := p.candidate.Unquote(p.text[e.start:e.nameEnd])
	return bytes.Equal(own, name)
}
