//go:build !unix

package process

import (
	"errors"
	"os"
	"syscall"
)

// Attributes returns nil: there are no process groups on this system.
func Attributes() *syscall.SysProcAttr { return nil }

// StopSignal returns the signal that asks a process to stop.
func StopSignal() os.Signal { return os.Interrupt }

// ForwardedSignals returns the signals that a parent passes on to its child.
func ForwardedSignals() []os.Signal { return []os.Signal{os.Interrupt} }

// SignalGroup sends a signal to p only.
func SignalGroup(p *os.Process, s os.Signal) { _ = p.Signal(s) }

// ReadUsages is not implemented on this system.
func ReadUsages(pids []int) ([]Usage, error) {
	if len(pids) > 0 {
		return nil, errors.New("the usage of processes can be read on Linux and macOS only")
	}
	return nil, nil
}
