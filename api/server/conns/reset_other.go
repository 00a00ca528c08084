//go:build !linux

package conns

// HasUnacknowledged is always false on this system.
func (*Open) HasUnacknowledged() bool { return false }
