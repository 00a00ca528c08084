package script

import (
	"math"

	lua "github.com/yuin/gopher-lua"
)

// hashed is a number as a key outside a table's array. gopher-lua would put every key below 2^26 into the array, and fill the gap before
// it. Here a key joins the array only if the one before it is there.
type hashed float64

func (h hashed) String() string     { return formatNumber(float64(h), shortDigits) }
func (hashed) Type() lua.LValueType { return lua.LTNumber }

// hashedField is a field of a table with such a key.
type hashedField struct {
	table *lua.LTable
	key   hashed
}

func (r *run) newTable() *lua.LTable {
	r.allocate(tableCost)
	return r.lib.state.CreateTable(1, 1) // with no capacity, the first element would allocate for 32
}

// arrayIndex returns n if that is a possible index of an array, else 0.
func arrayIndex(n lua.LNumber) int {
	if n >= 1 && n <= MaxAllocated && n == lua.LNumber(int(n)) {
		return int(n)
	}
	return 0
}

func rawGet(t *lua.LTable, key lua.LValue) lua.LValue {
	n, ok := key.(lua.LNumber)
	if !ok {
		return t.RawGet(key)
	}
	if v := t.RawGetInt(arrayIndex(n)); v != lua.LNil {
		return v
	}
	return t.RawGetH(hashed(n))
}

func element(t *lua.LTable, i int) lua.LValue { return rawGet(t, lua.LNumber(i)) }

// rawSet and setElement are the only ways in which a script changes the fields of a table.
func (r *run) rawSet(t *lua.LTable, key, value lua.LValue) {
	r.checkWritable(t)
	r.checkKey(key)
	if n, ok := key.(lua.LNumber); ok {
		if i := arrayIndex(n); i == 1 || t.RawGetInt(i) != lua.LNil || t.RawGetInt(i-1) != lua.LNil {
			r.setElement(t, i, value)
			return
		}
		key = hashed(n)
	}
	switch absent := t.RawGetH(key) == lua.LNil; {
	case absent && value == lua.LNil:
		return
	case absent:
		r.allocate(entryCost)
	}
	if h, ok := key.(hashed); ok && value == lua.LNil {
		r.cleared[hashedField{t, h}] = true
	}
	t.RawSetH(key, value)
}

func (r *run) checkKey(key lua.LValue) {
	if key == lua.LNil {
		r.raise("table index is nil")
	}
	if n, ok := key.(lua.LNumber); ok && math.IsNaN(float64(n)) {
		r.raise("table index is NaN")
	}
}

// setElement sets an element of the array, at most one behind its end. It moves the keys that follow without a gap into the array.
func (r *run) setElement(t *lua.LTable, i int, value lua.LValue) {
	for {
		if t.RawGetInt(i) == lua.LNil {
			r.allocate(slotCost)
		}
		t.RawSetInt(i, value)
		if t.RawGetH(hashed(i)) != lua.LNil {
			t.RawSetH(hashed(i), lua.LNil)
		}
		if value == lua.LNil {
			return
		}
		delete(r.cleared, hashedField{t, hashed(i)})
		i++
		if value = t.RawGetH(hashed(i)); value == lua.LNil {
			return
		}
	}
}

func (r *run) checkWritable(t *lua.LTable) {
	if r.lib.tables[t] {
		r.raise(readOnly)
	}
}

// next is Lua's next. If the script has cleared a field whose key is a number, only run.cleared tells whether it was in the array.
func (r *run) next(l *frame) int {
	t, key := checkTable(l, 1), l.arg(2)
	if n, ok := key.(lua.LNumber); ok && (r.cleared[hashedField{t, hashed(n)}] || t.RawGetH(hashed(n)) != lua.LNil) {
		key = hashed(n)
	}
	key, value := t.Next(key)
	if key == lua.LNil {
		return r.push(lua.LNil)
	}
	if h, ok := key.(hashed); ok {
		key = lua.LNumber(h)
	}
	return r.push(key, value)
}

func tableFunctions() map[string]function {
	return map[string]function{
		"concat": (*run).tableConcat,
		"getn":   func(r *run, l *frame) int { return r.push(lua.LNumber(checkTable(l, 1).Len())) },
		"insert": (*run).tableInsert,
		"maxn":   (*run).tableMaxN,
		"remove": (*run).tableRemove,
		"sort":   (*run).tableSort,
	}
}

func (r *run) tableConcat(l *frame) int {
	separator := optString(l, 2, "")
	t := checkTable(l, 1)
	var parts []string
	for i, last := optInt(l, 3, 1), optInt(l, 4, t.Len()); i <= last; i++ {
		v := element(t, i)
		if !lua.LVCanConvToString(v) {
			l.fail("invalid value (%s) at index %d in table for 'concat'", v.Type(), i)
		}
		r.work(1)
		parts = append(parts, describe(v))
	}
	return r.push(r.join(parts, separator))
}

func (r *run) tableInsert(l *frame) int {
	t := checkTable(l, 1)
	end := t.Len() + 1
	position := end
	switch l.args {
	case 2:
	case 3:
		position = checkInt(l, 2)
	default:
		l.fail("wrong number of arguments to 'insert'")
	}
	for i := end; i > position; i-- {
		r.move(t, i-1, i)
	}
	r.rawSet(t, lua.LNumber(position), l.arg(l.args))
	return 0
}

func (r *run) tableRemove(l *frame) int {
	t := checkTable(l, 1)
	last := t.Len()
	position := optInt(l, 2, last)
	if position < 1 || position > last {
		return 0
	}
	removed := element(t, position)
	for i := position; i < last; i++ {
		r.move(t, i+1, i)
	}
	r.rawSet(t, lua.LNumber(last), lua.LNil)
	return r.push(removed)
}

func (r *run) move(t *lua.LTable, from, to int) {
	r.work(1)
	r.rawSet(t, lua.LNumber(to), element(t, from))
}

func (r *run) tableMaxN(l *frame) int {
	t := checkTable(l, 1)
	highest := float64(t.Len())
	t.ForEach(func(key, _ lua.LValue) {
		if h, ok := key.(hashed); ok {
			highest = max(highest, float64(h))
		}
	})
	return r.push(lua.LNumber(highest))
}

func (r *run) unpack(l *frame) int {
	t := checkTable(l, 1)
	first, last := optInt(l, 2, 1), optInt(l, 3, t.Len())
	if last-first >= maxResults {
		l.fail("too many results to unpack")
	}
	for i := first; i <= last; i++ {
		r.push(element(t, i))
	}
	return max(last-first+1, 0)
}
