//go:build !linux || race

package rawsocket

import "syscall"

// Only Linux has raw system calls. The race detector needs the usual ones to know that a read follows its write.

func receive(fd uintptr, b []byte) (int, error) {
	n, err := syscall.Read(int(fd), b)
	return max(n, 0), err
}

func send(fd uintptr, b []byte) (int, error) {
	n, err := syscall.Write(int(fd), b)
	return max(n, 0), err
}
