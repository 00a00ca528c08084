package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/ringkv/ringkv/api/redis/resp"
)

// maxReplyDepth is how many tables within each other a script may return. A table may contain itself.
const maxReplyDepth = 100

var redisConstants = map[string]lua.LValue{
	"LOG_DEBUG": lua.LNumber(0), "LOG_VERBOSE": lua.LNumber(1), "LOG_NOTICE": lua.LNumber(2), "LOG_WARNING": lua.LNumber(3),
	"REPL_NONE": lua.LNumber(0), "REPL_AOF": lua.LNumber(1), "REPL_SLAVE": lua.LNumber(2), "REPL_REPLICA": lua.LNumber(2),
	"REPL_ALL": lua.LNumber(3), "REDIS_VERSION": lua.LString("7.0.0"), "REDIS_VERSION_NUM": lua.LNumber(0x070000),
}

func redisFunctions() map[string]function {
	return map[string]function{
		"call": func(r *run, l *frame) int {
			reply := r.command(l)
			if reply.IsError() {
				r.throw(r.fromReply(reply))
			}
			return r.push(r.fromReply(reply))
		},
		"pcall":        func(r *run, l *frame) int { return r.push(r.fromReply(r.command(l))) },
		"log":          (*run).log,
		"error_reply":  textReply(errorReply),
		"status_reply": textReply(resp.Simple),
		"sha1hex": func(r *run, l *frame) int {
			if l.args != 1 {
				r.throwReply("ERR wrong number of arguments")
			}
			text := ""
			if lua.LVCanConvToString(l.arg(1)) {
				text = describe(l.arg(1))
			}
			return r.push(r.newString(Digest([]byte(text))))
		},
		"replicate_commands": func(r *run, l *frame) int { return r.push(lua.LTrue) },
	}
}

func (r *run) throwReply(text string) { r.throw(r.fromReply(resp.Error(text))) }

// log only checks its arguments. A script may run several times, and a client must not fill the node's log.
func (r *run) log(l *frame) int {
	switch level, ok := toNumber(l.arg(1)); {
	case l.args < 2:
		r.throwReply("ERR redis.log() requires two arguments or more.")
	case !ok:
		r.throwReply("ERR First argument must be a number (log level).")
	case toInt64(level) < 0 || toInt64(level) > 3:
		r.throwReply("ERR Invalid debug level.")
	}
	return 0
}

// command executes the command in the arguments.
func (r *run) command(l *frame) resp.Value {
	if l.args == 0 {
		return resp.Error("ERR Please specify at least one argument for this redis lib call")
	}
	args, size := make([][]byte, l.args), 0
	for i := range args {
		switch v := l.arg(i + 1).(type) {
		case lua.LNumber:
			args[i] = []byte(formatNumber(float64(v), exactDigits))
		case lua.LString:
			if size += len(v); size > MaxAllocated/2 { // not charged: the caller bounds what it keeps of them
				r.refuse("a command has more than %d MiB of arguments", MaxAllocated>>21)
			}
			args[i] = []byte(v)
		default:
			return resp.Error("ERR Lua redis lib command arguments must be strings or integers")
		}
	}
	reply, err := r.call(args)
	if err != nil {
		r.end(err)
	}
	return reply
}

// textReply returns a function that turns its one argument into the table of a reply.
func textReply(reply func(string) resp.Value) function {
	return func(r *run, l *frame) int {
		text, ok := l.arg(1).(lua.LString)
		if !ok || l.args != 1 {
			return r.push(r.fromReply(resp.Error("ERR wrong number or type of arguments")))
		}
		return r.push(r.fromReply(reply(string(text))))
	}
}

// errorReply takes the first of several words for the code of the error.
func errorReply(text string) resp.Value {
	code, message, found := strings.Cut(strings.TrimPrefix(cString(text), "-"), " ")
	if !found {
		code, message = "ERR", code
	}
	return resp.Error(code + " " + strings.Trim(message, "\r\n"))
}

func (r *run) stringTable(strs [][]byte) *lua.LTable {
	t := r.newTable()
	for i, s := range strs {
		r.setElement(t, i+1, r.fromReply(resp.Bulk(s)))
	}
	return t
}

// fromReply converts a reply as Redis does for RESP2.
func (r *run) fromReply(v resp.Value) lua.LValue {
	r.allocate(stringCost + len(v.Bytes))
	switch v.Kind {
	case resp.KindNull, resp.KindNullArray:
		return lua.LFalse
	case resp.KindInteger:
		return lua.LNumber(v.Int)
	case resp.KindBulk, resp.KindText, resp.KindDouble:
		return lua.LString(v.Bytes)
	}
	t := r.newTable()
	switch v.Kind {
	case resp.KindSimple:
		r.rawSet(t, lua.LString("ok"), lua.LString(v.Bytes))
	case resp.KindError:
		r.rawSet(t, lua.LString("err"), lua.LString(v.Bytes))
	}
	for i, e := range v.Elems {
		r.setElement(t, i+1, r.fromReply(e))
	}
	return t
}

// toReply converts what a script returns.
func (r *run) toReply(v lua.LValue, depth int) resp.Value {
	r.allocate(replyCost)
	switch v := v.(type) {
	case lua.LString:
		return resp.BulkString(string(r.newString(string(v))))
	case lua.LNumber:
		return resp.Integer(toInt64(float64(v)))
	case lua.LBool:
		if v {
			return resp.Integer(1)
		}
	case *lua.LTable:
		return r.tableReply(v, depth+1)
	}
	return resp.Null()
}

// resp3Fields make a table a reply of RESP3 in Redis.
var resp3Fields = [...]struct {
	name string
	kind lua.LValueType
}{{"double", lua.LTNumber}, {"big_number", lua.LTString}, {"verbatim_string", lua.LTTable}, {"map", lua.LTTable}, {"set", lua.LTTable}}

func (r *run) tableReply(t *lua.LTable, depth int) resp.Value {
	if depth > maxReplyDepth {
		r.refuse("its reply has more than %d tables within each other", maxReplyDepth)
	}
	if text, ok := stringField(t, "err"); ok {
		return resp.Error(string(r.newString(cString(text))))
	}
	if text, ok := stringField(t, "ok"); ok {
		return resp.Simple(string(r.newString(cString(text))))
	}
	for _, field := range resp3Fields {
		if t.RawGetString(field.name).Type() == field.kind {
			r.refuse("ringkv has no reply {%s=…}; return a string or an array", field.name)
		}
	}
	var elems []resp.Value
	for i := 1; element(t, i) != lua.LNil; i++ {
		elems = append(elems, r.toReply(element(t, i), depth))
	}
	return resp.Array(elems...)
}

// stringField returns a field of v, if v is a table and the field a string.
func stringField(v lua.LValue, name string) (string, bool) {
	t, ok := v.(*lua.LTable)
	if !ok {
		return "", false
	}
	s, ok := t.RawGetString(name).(lua.LString)
	return string(s), ok
}
