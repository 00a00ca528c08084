package script

import (
	"math"
	"sort"

	lua "github.com/yuin/gopher-lua"
)

// hashed is a number as a key outside a table's array. gopher-lua would put every key below 2^26 into the array, and fill the gap before
// it. Here a key joins the array only if the one before it is there.
type hashed float64

func (h hashed) String() string     { return formatNumber(float64(h), shortDigits) }
func (hashed) Type() lua.LValueType { return lua.LTNumber }

func (r *run) newTable() *lua.LTable {
	r.allocate(tableCost)
	return r.thread().CreateTable(1, 1) // with no capacity, the first element would allocate for 32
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
	if n, ok := key.(lua.LNumber); ok {
		if math.IsNaN(float64(n)) {
			r.raise("table index is NaN")
		}
		if i := arrayIndex(n); i == 1 || t.RawGetInt(i) != lua.LNil || t.RawGetInt(i-1) != lua.LNil {
			r.setElement(t, i, value)
			return
		}
		key = hashed(n)
	}
	switch absent := t.RawGetH(key) == lua.LNil; {
	case key == lua.LNil:
		r.raise("table index is nil")
	case absent && value == lua.LNil:
		return
	case absent:
		r.allocate(entryCost)
	}
	t.RawSetH(key, value)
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

// next is Lua's next. If the script has cleared a field whose key is a number, only lastKeys tells whether it was in the array.
func (r *run) next(l *lua.LState) int {
	t, key := l.CheckTable(1), l.Get(2)
	if n, ok := key.(lua.LNumber); ok && (r.lastKeys[t] == hashed(n) || t.RawGetH(hashed(n)) != lua.LNil) {
		key = hashed(n)
	}
	key, value := t.Next(key)
	if key == lua.LNil {
		delete(r.lastKeys, t)
		return push(l, lua.LNil)
	}
	r.lastKeys[t] = key
	if h, ok := key.(hashed); ok {
		key = lua.LNumber(h)
	}
	return push(l, key, value)
}

func tableFunctions() map[string]function {
	return map[string]function{
		"concat": (*run).tableConcat,
		"getn":   func(_ *run, l *lua.LState) int { return push(l, lua.LNumber(l.CheckTable(1).Len())) },
		"insert": (*run).tableInsert,
		"maxn":   (*run).tableMaxN,
		"remove": (*run).tableRemove,
		"sort":   (*run).tableSort,
	}
}

func (r *run) tableConcat(l *lua.LState) int {
	t := l.CheckTable(1)
	separator := ""
	if l.Get(2) != lua.LNil {
		separator = checkString(l, 2)
	}
	var parts []string
	for i, last := optInt(l, 3, 1), optInt(l, 4, t.Len()); i <= last; i++ {
		v := element(t, i)
		if !lua.LVCanConvToString(v) {
			r.raise("invalid value (%s) at index %d in table for 'concat'", v.Type(), i)
		}
		r.work(1)
		parts = append(parts, describe(v))
	}
	return push(l, r.join(parts, separator))
}

func (r *run) tableInsert(l *lua.LState) int {
	t := l.CheckTable(1)
	end := t.Len() + 1
	position := end
	switch l.GetTop() {
	case 2:
	case 3:
		position = checkInt(l, 2)
	default:
		r.raise("wrong number of arguments to 'insert'")
	}
	for i := end; i > position; i-- {
		r.move(t, i-1, i)
	}
	r.rawSet(t, lua.LNumber(position), l.Get(-1))
	return 0
}

func (r *run) tableRemove(l *lua.LState) int {
	t := l.CheckTable(1)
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
	return push(l, removed)
}

func (r *run) move(t *lua.LTable, from, to int) {
	r.work(1)
	r.rawSet(t, lua.LNumber(to), element(t, from))
}

func (r *run) tableMaxN(l *lua.LState) int {
	t := l.CheckTable(1)
	highest := float64(t.Len())
	t.ForEach(func(key, _ lua.LValue) {
		if h, ok := key.(hashed); ok {
			highest = max(highest, float64(h))
		}
	})
	return push(l, lua.LNumber(highest))
}

func (r *run) tableSort(l *lua.LState) int {
	t, less := l.CheckTable(1), l.OptFunction(2, nil)
	r.allocate(slotCost * t.Len())
	values := make([]lua.LValue, t.Len())
	for i := range values {
		values[i] = element(t, i+1)
	}
	sort.Slice(values, func(i, j int) bool {
		r.work(1)
		if less == nil {
			return l.LessThan(values[i], values[j])
		}
		return lua.LVAsBool(r.apply(less, values[i], values[j]))
	})
	for i, v := range values {
		r.rawSet(t, lua.LNumber(i+1), v)
	}
	return 0
}

func (r *run) unpack(l *lua.LState) int {
	t := l.CheckTable(1)
	first, last := optInt(l, 2, 1), optInt(l, 3, t.Len())
	if last-first >= maxResults {
		r.raise("too many results to unpack")
	}
	for i := first; i <= last; i++ {
		l.Push(element(t, i))
	}
	return max(last-first+1, 0)
}
