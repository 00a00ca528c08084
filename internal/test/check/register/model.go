package register

import (
	"time"

	"github.com/anishathalye/porcupine"
)

// state is a possible state of the key. If no client knows the version of the last write, version is 0, and the real one is higher
// than minVersion. Otherwise minVersion is the last version. A key with a TTL may disappear at any time after expiresAt.
type state struct {
	expiresAt  time.Duration // 0: never
	exists     bool
	value      string
	version    uint64
	minVersion uint64
}

// newModel returns the specification of a key for porcupine: a register whose version grows with every change. No step is
// possible once mayStep returns false.
func newModel(initial state, mayStep func() bool) porcupine.Model {
	m := porcupine.NondeterministicModel{
		Init: func() []any { return []any{initial} },
		Step: func(before, request, response any) []any {
			if !mayStep() {
				return nil
			}
			c, _ := before.(state)
			in, _ := request.(Request)
			out, _ := response.(Response)
			next := c.step(in, out)
			if c.expiresAt > 0 && (out.Status == Unknown || out.At >= c.expiresAt) {
				next = append(next, state{minVersion: c.minVersion}.step(in, out)...)
			}
			return next
		},
		Equal: func(a, b any) bool { return a == b },
	}
	return m.ToModel()
}

// step returns the states that are possible after a request with this response. It returns none if the response is impossible.
func (c state) step(in Request, out Response) []any {
	switch out.Status {
	case Unknown:
		return c.afterUnknown(in)
	case Found:
		return oneIf(c.withVersion(out.Version), c.exists && c.value == out.Value && c.mayHaveVersion(out.Version))
	case Absent:
		return oneIf(c, !c.exists && in.Kind != Put && in.Cond == Unconditional)
	case RefusedAbsent:
		return oneIf(c, !c.exists && (in.Cond == IfPresent || in.Cond == IfVersion))
	case Refused:
		after := c.withVersion(out.Version)
		met, sure := after.meets(in)
		return oneIf(after, (!met || !sure) && (out.Version == 0 || c.exists && c.mayHaveVersion(out.Version)))
	}
	return c.afterWrite(in, out)
}

// afterWrite handles an acknowledged write.
func (c state) afterWrite(in Request, out Response) []any {
	status := Created
	switch {
	case in.Kind == Delete && c.exists:
		status = Deleted
	case in.Kind == Delete:
		status = Absent
	case c.exists:
		status = Replaced
	}
	if met, _ := c.meets(in); !met || out.Status != status && out.Status != Done {
		return nil
	}
	c = c.withVersion(in.Version)
	return oneIf(c.apply(in, out.Version), out.Version == 0 || out.Version > c.minVersion)
}

// afterUnknown handles a write of unknown outcome. It may have taken effect if its condition holds.
func (c state) afterUnknown(in Request) []any {
	met, sure := c.meets(in)
	if !met || in.Kind == Delete && !c.exists {
		return []any{c}
	}
	next := c.withVersion(in.Version).apply(in, 0)
	if sure {
		return []any{next}
	}
	return []any{next, c}
}

// meets reports whether the condition of a write may hold, and whether that is certain.
func (c state) meets(in Request) (may, sure bool) {
	switch in.Cond {
	case IfAbsent:
		return !c.exists, true
	case IfPresent:
		return c.exists, true
	case IfVersion:
		return c.exists && c.mayHaveVersion(in.Version), c.version != 0
	}
	return true, true
}

// apply returns the state after a write took effect. version is 0 if it is not known.
func (c state) apply(in Request, version uint64) state {
	next := state{minVersion: max(c.minVersion, version)}
	if in.Kind == Put {
		next.exists, next.value, next.version = true, in.Value, version
		if in.TTL > 0 {
			next.expiresAt = in.At + in.TTL
		}
	}
	return next
}

// mayHaveVersion is true for 0, the version that a client does not know.
func (c state) mayHaveVersion(v uint64) bool {
	return v == 0 || v == c.version || c.version == 0 && v > c.minVersion
}

func (c state) withVersion(v uint64) state {
	if c.exists && v != 0 {
		c.version, c.minVersion = v, v
	}
	return c
}

func oneIf(c state, possible bool) []any {
	if !possible {
		return nil
	}
	return []any{c}
}
