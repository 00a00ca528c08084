package command

import (
	"slices"

	"github.com/ringkv/ringkv/api/redis/resp"
)

// KeyArgs says which arguments of a command are keys.
type KeyArgs uint8

// The values of KeyArgs.
const (
	firstArg KeyArgs = iota
	NoArg
	AllArgs
	everyOtherArg
	countedArgs // the first, and behind the second as many as that says
)

// Of returns the keys among args. The caller must not change the slice.
func (k KeyArgs) Of(args Args) (keys [][]byte) {
	switch k {
	case firstArg:
		return args[1:2:2]
	case AllArgs:
		return slices.Clip(args[1:])
	default:
		k.each(args, func(i int) { keys = append(keys, args[i]) })
		return keys
	}
}

// Map returns a copy of args in which f has replaced each key.
func (k KeyArgs) Map(args Args, f func(key []byte) []byte) Args {
	mapped := slices.Clone(args)
	k.each(args, func(i int) { mapped[i] = f(args[i]) })
	return mapped
}

// each calls visit with the position of each key.
func (k KeyArgs) each(args Args, visit func(int)) {
	first, end, step := 1, len(args), 1
	switch k {
	case firstArg:
		end = 2
	case NoArg:
		end = 0
	case everyOtherArg:
		step = 2
	case countedArgs:
		visit(1)
		first, end = 3, 3
		if n, ok := resp.ParseInt(args[2]); ok && n > 0 && n <= int64(len(args[3:])) { // otherwise the command answers with an error
			end += int(n)
		}
	case AllArgs:
	}
	for i := first; i < end; i += step {
		visit(i)
	}
}
