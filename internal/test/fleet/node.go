package fleet

import (
	"bytes"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/internal/test/testlog"
)

// Node is one process of a fleet. A change of its settings takes effect at its next start.
type Node struct {
	Name               string
	Dir                string
	Binary             string // the program that it runs
	HTTP, Peer, Gossip string // listening addresses
	Redis              string // "" until Fleet.OpenRedisPorts
	Join               string // the value of --join, if any
	Secured            bool   // runs with --secret-file

	Log testlog.Log // the output of all its runs

	mu     sync.Mutex // guards cmd and exited
	cmd    *exec.Cmd
	exited chan struct{}
}

// Serve returns the command that runs a node.
func (p *Node) Serve(extra ...string) *exec.Cmd {
	args := []string{"serve", "--name", p.Name, "--data-dir", p.Dir, "--http", p.HTTP, "--peer", p.Peer, "--gossip", p.Gossip}
	if p.Join != "" {
		args = append(args, "--join", p.Join)
	}
	if p.Redis != "" {
		args = append(args, "--redis", p.Redis)
	}
	if p.Secured {
		args = append(args, "--secret-file", SecretFile())
	}
	cmd := exec.Command(p.Binary, append(args, extra...)...)
	cmd.Env = append(os.Environ(), "GORACE=halt_on_error=1 atexit_sleep_ms=0")
	return cmd
}

// PID returns the process ID of a node that was started.
func (p *Node) PID() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cmd.Process.Pid
}

// Exited returns a channel that is closed when the node's latest process has ended. It is nil before the first start.
func (p *Node) Exited() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.exited
}

// Signal sends a signal to a running node.
func (p *Node) Signal(s syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd != nil {
		_ = p.cmd.Process.Signal(s)
	}
}

// Kill ends a node with SIGKILL, and waits for its end.
func (p *Node) Kill() {
	exited := p.Exited()
	if exited == nil {
		return
	}
	p.Signal(syscall.SIGKILL)
	<-exited
}

// Stop ends a node with SIGTERM. It returns an error if the node does not end in time.
func (p *Node) Stop() error {
	p.Signal(syscall.SIGTERM)
	select {
	case <-p.Exited():
		return nil
	case <-time.After(20 * time.Second):
		return errors.New(p.Name + " did not stop within 20 s of SIGTERM")
	}
}

// lastWarning suits a message of one line, which is all that the summary of CI shows of a failure.
func (p *Node) lastWarning() string {
	log := p.Log.String()
	i := strings.LastIndex(log, "level=WARN")
	if i < 0 {
		return "none"
	}
	line, _, _ := strings.Cut(log[i:], "\n")
	return line
}

// IsReady asks /readyz once. The reason is the response, or the error.
func (p *Node) IsReady() (ok bool, reason string) {
	resp, err := p.HTTPClient(5 * time.Second).Get(p.URL("/readyz"))
	if err != nil {
		return false, err.Error()
	}
	defer resp.Body.Close()
	var b bytes.Buffer
	_, _ = b.ReadFrom(resp.Body)
	return resp.StatusCode == http.StatusOK, b.String()
}

// Metrics returns the text of /metrics, or of the error.
func (p *Node) Metrics() string {
	resp, err := p.HTTPClient(time.Minute).Get(p.URL("/metrics"))
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	var b bytes.Buffer
	_, _ = b.ReadFrom(resp.Body)
	return b.String()
}
