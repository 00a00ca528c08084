//go:build !linux && !darwin

package conns

// LimitUnsent does nothing on this system.
func (*Open) LimitUnsent(int) {}
