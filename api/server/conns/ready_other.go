//go:build !linux && !darwin

package conns

// ReadWouldBlock is always true on this system.
func (*Open) ReadWouldBlock() bool { return true }

// WriteWouldBlock is always true on this system.
func (*Open) WriteWouldBlock() bool { return true }

// HasQueued is always false on this system.
func (*boundedListener) HasQueued() bool { return false }
