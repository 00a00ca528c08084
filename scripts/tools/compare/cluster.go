package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
)

const (
	// startTimeout is how long the nodes of a cluster, or a node that restarts, may take until they serve.
	startTimeout = 3 * time.Minute
	probePause   = 20 * time.Millisecond
)

// node is one server process.
type node struct {
	name    string
	addr    string // for clients, host:port
	redis   string // its Redis port, host:port; only with withRedisPorts
	dir     string // its data
	engine  string // the directory of its storage engine, below dir
	command []string
	process *exec.Cmd
	log     string // file with its output
	ended   chan error
	cgroup  *sizetest.Cgroup    // that limits its CPU time; nil for none
	owner   *syscall.Credential // of its process; nil: this user
	forks   bool                // its children do its work
	secured *secured            // nil without a secret
}

// cluster is a running cluster of one system.
type cluster struct {
	system    system
	nodes     []*node
	unscraped bool   // nobody asks the nodes for their memory, which costs CPU for each partition
	profiles  string // directory for CPU profiles; "": none
	profiling atomic.Bool
}

// startCluster starts n nodes of a system with data below dir, and waits until they serve.
func startCluster(ctx context.Context, s system, n int, dir string) (*cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	nodes, err := s.layout(ctx, n, dir)
	if err != nil {
		return nil, err
	}
	c := &cluster{system: s, nodes: nodes}
	for _, n := range nodes {
		if err := n.start(); err != nil {
			return nil, errors.Join(err, c.stop())
		}
	}
	for _, n := range nodes {
		if err := n.await(ctx); err != nil {
			return nil, errors.Join(err, c.stop())
		}
	}
	if err := s.settle(ctx, c.addrs()); err != nil {
		return nil, errors.Join(err, c.stop())
	}
	return c, nil
}

// stop kills all nodes and deletes their data.
func (c *cluster) stop() error {
	var errs []error
	for _, n := range c.nodes {
		n.end(syscall.SIGKILL)
		errs = append(errs, os.RemoveAll(n.dir))
		if n.cgroup != nil {
			errs = append(errs, n.cgroup.Remove())
		}
	}
	return errors.Join(errs...)
}

func (c *cluster) addrs() []string {
	addrs := make([]string, len(c.nodes))
	for i, n := range c.nodes {
		addrs[i] = n.addr
	}
	return addrs
}

func (c *cluster) pids() []int {
	pids := make([]int, len(c.nodes))
	for i, n := range c.nodes {
		pids[i] = n.process.Process.Pid
	}
	return pids
}

// cpuTimes has the CPU time of each node of a cluster.
type cpuTimes []time.Duration

// since returns the CPU time that all nodes have used since an earlier reading, and that of the busiest one.
func (t cpuTimes) since(before cpuTimes) (all, busiest time.Duration) {
	for i := range t {
		all += t[i] - before[i]
		busiest = max(busiest, t[i]-before[i])
	}
	return all, busiest
}

// cpu returns the CPU time of the nodes since their start. It fails if one has ended.
func (c *cluster) cpu() (cpuTimes, error) {
	for _, n := range c.nodes {
		if err := n.check(); err != nil {
			return nil, err
		}
	}
	if c.nodes[0].forks {
		return familyCPU(c.pids())
	}
	usages, err := process.ReadUsages(c.pids())
	times := make(cpuTimes, len(c.nodes))
	for i, u := range usages {
		times[i] = u.CPU
	}
	return times, err
}

// familyCPU returns the CPU time of each process together with its children, those that have ended included.
func familyCPU(pids []int) (cpuTimes, error) {
	const (
		parent, firstTime, lastTime = 4 - 3, 14 - 3, 17 - 3 // fields of /proc/PID/stat; the third follows the name
		tick                        = 10 * time.Millisecond
	)
	indexOf := func(pid string) int {
		number, _ := strconv.Atoi(pid)
		return slices.Index(pids, number)
	}
	dirs, err := filepath.Glob("/proc/[0-9]*")
	times := make(cpuTimes, len(pids))
	for _, dir := range dirs {
		stat, _ := os.ReadFile(dir + "/stat") // empty if the process has ended
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if len(fields) <= lastTime {
			continue
		}
		family := max(indexOf(filepath.Base(dir)), indexOf(fields[parent]))
		if family < 0 {
			continue
		}
		for _, field := range fields[firstTime : lastTime+1] {
			ticks, _ := strconv.Atoi(field)
			times[family] += time.Duration(ticks) * tick
		}
	}
	return times, err
}

// profile has each node profile its CPU for d, if profiles are wanted. The function that it returns waits for the files.
// Loads that run together share one profile, because a node refuses a second one. It ends after api.MaxProfileSeconds at the latest.
func (c *cluster) profile(ctx context.Context, d time.Duration) (wait func()) {
	var wg sync.WaitGroup
	if c.profiles == "" || c.profiling.Swap(true) {
		return wg.Wait
	}
	second := time.Since(began).Seconds()
	for _, n := range c.nodes {
		wg.Go(func() {
			path := fmt.Sprintf("%s?%s=%.0f", api.PathProfile, api.QuerySeconds, min(d.Seconds(), api.MaxProfileSeconds))
			if err := n.download(ctx, path, filepath.Join(c.profiles, fmt.Sprintf("%04.0fs-%s.pprof", second, n.name))); err != nil {
				say("no profile:", err.Error())
			}
		})
	}
	return func() {
		wg.Wait()
		c.profiling.Store(false)
	}
}

func (n *node) download(ctx context.Context, path, file string) error {
	resp, err := n.request(ctx, path)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	return os.WriteFile(file, body, 0o600)
}

// disk returns the most disk space that a node takes, in bytes: with its logs, and for its storage engine alone.
func (c *cluster) disk() (all, engine int64, err error) {
	for _, n := range c.nodes {
		ofNode, err := diskUsage(n.dir)
		if err != nil {
			return 0, 0, err
		}
		ofEngine, err := diskUsage(filepath.Join(n.dir, n.engine))
		if err != nil {
			return 0, 0, err
		}
		if ofEngine == 0 {
			return 0, 0, fmt.Errorf("node %s has no files in %s", n.name, n.engine)
		}
		all, engine = max(all, ofNode), max(engine, ofEngine)
	}
	return all, engine, nil
}

// start starts the node's process. Linux ends it if this process dies.
func (n *node) start() error {
	if err := os.MkdirAll(filepath.Dir(n.dir), 0o700); err != nil {
		return err
	}
	log, err := os.OpenFile(n.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	n.process = exec.Command(n.command[0], n.command[1:]...)
	n.process.Stdout, n.process.Stderr = log, log
	n.process.SysProcAttr = process.Attributes()
	if n.owner != nil { // who may have no access to the current directory
		n.process.SysProcAttr.Credential = n.owner
		n.process.Dir = n.dir
	}
	if err := n.process.Start(); err != nil {
		return err
	}
	n.ended = make(chan error, 1)
	go func() { n.ended <- n.process.Wait() }()
	if n.cgroup != nil { // a node that starts again keeps its quota
		return n.cgroup.Add(n.process.Process.Pid)
	}
	return nil
}

// end sends the process a signal and waits for its end.
func (n *node) end(signal os.Signal) {
	if n.ended == nil {
		return
	}
	_ = n.process.Process.Signal(signal)
	<-n.ended
	n.ended = nil
}

// check returns an error with the end of the node's log if its process has ended.
func (n *node) check() error {
	select {
	case err := <-n.ended:
		n.ended <- err
		log, _ := os.ReadFile(n.log)
		return fmt.Errorf("node %s ended: %v\n%s", n.name, err, log[max(0, len(log)-1000):])
	default:
		return nil
	}
}

// await waits until the node reports that it is ready.
func (n *node) await(ctx context.Context) error {
	for {
		resp, err := n.request(ctx, "/readyz")
		if err == nil {
			_ = resp.Body.Close()
			return nil
		}
		if err := n.check(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("node %s is not ready: %w", n.name, err)
		case <-time.After(probePause):
		}
	}
}

// restart stops the node with a signal, starts it again, and returns the time from its start until it is ready.
func (n *node) restart(ctx context.Context) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	n.end(syscall.SIGTERM)
	began := time.Now()
	if err := n.start(); err != nil {
		return 0, err
	}
	err := n.await(ctx)
	return time.Since(began), err
}

// heap returns the bytes of the node's Go heap that are in use.
func (n *node) heap(ctx context.Context) (int64, error) {
	return n.metric(ctx, "go_memstats_heap_inuse_bytes")
}

var errNoMetric = errors.New("no metric")

// metric returns the value of a metric. name includes its labels.
func (n *node) metric(ctx context.Context, name string) (int64, error) {
	resp, err := n.request(ctx, "/metrics")
	if err != nil {
		return 0, err
	}
	defer func() { _ = resp.Body.Close() }()
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		if text, found := strings.CutPrefix(lines.Text(), name+" "); found {
			value, err := strconv.ParseFloat(text, 64)
			return int64(value), err
		}
	}
	return 0, fmt.Errorf("node %s: %w %s", n.name, errNoMetric, name)
}

// request sends a GET on a connection of its own. It fails unless the status is 200.
func (n *node) request(ctx context.Context, path string) (*http.Response, error) {
	url := "http://" + n.addr + path
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	var once http.RoundTripper = &http.Transport{DisableKeepAlives: true}
	if s := n.secured; s != nil {
		once = &bearerTransport{&http.Transport{DisableKeepAlives: true, TLSClientConfig: s.tls}, s.operator}
	}
	resp, err := once.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		_ = resp.Body.Close()
		return nil, fmt.Errorf("%s: %s", url, resp.Status)
	}
	return resp, nil
}

// diskUsage returns the disk space of all files below dir.
func diskUsage(dir string) (total int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) || err == nil && !d.Type().IsRegular() {
			return nil // or deleted since its directory was read
		}
		if err != nil {
			return err
		}
		const block = 512
		if info, err := d.Info(); err == nil {
			total += info.Sys().(*syscall.Stat_t).Blocks * block
		}
		return nil
	})
	return total, err
}

// memory returns the node's resident memory without mapped files, in bytes.
func (n *node) memory() (int64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.process.Process.Pid))
	if err != nil {
		return 0, err
	}
	_, after, _ := strings.Cut(string(status), "RssAnon:")
	kilobytes, _, _ := strings.Cut(strings.TrimSpace(after), " ")
	number, err := strconv.ParseInt(kilobytes, 10, 64)
	return number << 10, err
}
