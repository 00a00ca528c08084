//go:build !unix

package watchdog

import (
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/process"
)

// Run runs cmd, and kills it if the lock is lost. The error says why it could not be started.
func Run(cmd *exec.Cmd, lock Lock, _ time.Duration) (Result, error) {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, process.ForwardedSignals()...)
	defer signal.Stop(signals)
	if err := cmd.Start(); err != nil {
		return Result{}, err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for lost := lock.Lost(); ; {
		select {
		case s := <-signals:
			process.SignalGroup(cmd.Process, s)
		case <-lost:
			lost = nil
			process.SignalGroup(cmd.Process, os.Kill)
		case <-ended:
			return Result{Code: cmd.ProcessState.ExitCode(), Lost: lost == nil}, nil
		}
	}
}

// Main is not used on this system.
func Main([]string) error { return errors.New("this system has no watchdog") }
