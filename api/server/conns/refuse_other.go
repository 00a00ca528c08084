//go:build !linux

package conns

func refuseNew(uintptr) {}
