// Package localcluster runs the nodes of a cluster as processes of this binary, on loopback addresses of this machine.
package localcluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// restartPause is the time between the end of a node and its restart.
	restartPause = 1500 * time.Millisecond
	// probePause is the time between two health checks.
	probePause = 50 * time.Millisecond
)

// Config configures a Cluster.
type Config struct {
	Nodes       []Node
	Console     *output.Console // for the output of the nodes
	Env         []string        // of the nodes, NAME=value
	TLS         *tls.Config     // for health checks, if the nodes have a secret; nil: plain HTTP
	Restart     bool            // restart a node that has ended
	StopTimeout time.Duration   // after the stop signal a node is killed
	LeftCode    int             // exit code of a node that has left its cluster; such a node is not restarted
}

// Cluster supervises the node processes. When Wait returns, all of them have ended. On Linux they also end if this process
// is killed.
type Cluster struct {
	cfg   Config
	tasks sync.WaitGroup
	ended chan error

	mu   sync.Mutex // guards pids
	pids []int      // by index into Config.Nodes; 0 while a node is down
}

// New returns a Cluster without running nodes.
func New(cfg Config) *Cluster {
	return &Cluster{cfg: cfg, pids: make([]int, len(cfg.Nodes)), ended: make(chan error, len(cfg.Nodes))}
}

// Print prints text on the console of the cluster.
func (c *Cluster) Print(text string) { c.cfg.Console.Print(text) }

// Ended returns a channel that gets an error for each node that has ended and is not restarted.
func (c *Cluster) Ended() <-chan error { return c.ended }

// Start starts the first node, and the others once it is alive. They run until ctx ends. Start fails unless all nodes are
// ready before readyCtx ends.
func (c *Cluster) Start(ctx, readyCtx context.Context) error {
	c.supervise(ctx, 0)
	if err := c.await(readyCtx, c.cfg.Nodes[:1], api.PathHealth); err != nil {
		return err
	}
	for i := 1; i < len(c.cfg.Nodes); i++ {
		c.supervise(ctx, i)
	}
	return c.await(readyCtx, c.cfg.Nodes, api.PathReady)
}

// supervise starts the goroutine that runs and restarts node i.
func (c *Cluster) supervise(ctx context.Context, i int) {
	c.tasks.Go(func() {
		// Linux ties the parent-death signal of a child to the thread that started it, so this thread must not end.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		name := c.cfg.Nodes[i].Name
		for again := false; ; again = true {
			err := c.run(ctx, i, again)
			if ctx.Err() != nil {
				return
			}
			if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && exit.ExitCode() == c.cfg.LeftCode {
				c.cfg.Console.PrintLine(name, "node has left the cluster and is not restarted")
				c.report(fmt.Errorf("node %s has left the cluster: delete %s to let it join as a new node, or start fewer nodes",
					name, c.cfg.Nodes[i].Dir))
				return
			}
			if err == nil {
				err = errors.New("exit status 0")
			}
			if !c.cfg.Restart {
				c.report(fmt.Errorf("node %s ended: %w", name, err))
				return
			}
			c.cfg.Console.PrintLine(name, fmt.Sprintf("node ended: %v; restarting it", err))
			if !routine.Sleep(ctx, restartPause) {
				return
			}
		}
	})
}

// run runs node i once, until it ends or ctx does. If it runs again, it prints the new process id.
func (c *Cluster) run(ctx context.Context, i int, again bool) error {
	node := &c.cfg.Nodes[i]
	self, err := os.Executable()
	if err != nil {
		return err
	}
	out := c.cfg.Console.Writer(node.Name)
	defer out.Flush()
	cmd := exec.CommandContext(ctx, self, node.args()...)
	cmd.Args[0] = "ringkv"
	cmd.Env, cmd.Stdout, cmd.Stderr = c.cfg.Env, out, out
	cmd.SysProcAttr = process.Attributes()
	cmd.Cancel = func() error { return cmd.Process.Signal(process.StopSignal()) }
	cmd.WaitDelay = c.cfg.StopTimeout
	if err := cmd.Start(); err != nil {
		return err
	}
	c.setPID(i, cmd.Process.Pid)
	defer c.setPID(i, 0)
	if again {
		c.cfg.Console.PrintLine(node.Name, fmt.Sprintf("node has pid %d", cmd.Process.Pid))
	}
	return cmd.Wait()
}

func (c *Cluster) setPID(i, pid int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pids[i] = pid
}

// PIDs returns the process ids in the order of Config.Nodes, 0 for a node that is down.
func (c *Cluster) PIDs() []int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.pids)
}

func (c *Cluster) report(err error) {
	select {
	case c.ended <- err:
	default:
	}
}

// Wait waits until all nodes have ended, after the context of Start has.
func (c *Cluster) Wait() { c.tasks.Wait() }

// await waits until all nodes respond to path with status 200.
func (c *Cluster) await(ctx context.Context, nodes []Node, path string) error {
	for _, n := range nodes {
		for {
			err := Probe(ctx, c.cfg.TLS, n.HTTP, path)
			if err == nil {
				break
			}
			select {
			case ended := <-c.ended:
				return ended
			default:
			}
			if !routine.Sleep(ctx, probePause) {
				return fmt.Errorf("node %s at %s is not up: %w", n.Name, n.HTTP, err)
			}
		}
	}
	return nil
}

// args returns the node's command line. --join has no effect if the data directory already belongs to a cluster.
func (n *Node) args() []string {
	args := []string{
		"serve", "--name", n.Name, "--data-dir", n.Dir, "--http", n.HTTP, "--peer", n.Peer, "--gossip", n.Gossip,
	}
	if len(n.Join) > 0 {
		args = append(args, "--join", strings.Join(n.Join, ","))
	}
	return append(args, n.Flags...)
}
