package kubernetes_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// pod is a process with the command and the environment of a pod.
type pod struct {
	c     *cluster
	name  string
	addr  string
	zone  string // "" as before Kubernetes 1.35
	cmd   *exec.Cmd
	log   output
	exits chan struct{} // closed when the process has ended
}

// output is what a process prints.
type output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// start starts the pod with a number, at the host part of an address.
func (c *cluster) start(number, host int) *pod {
	p := &pod{c: c, name: fmt.Sprintf("%s-%d", c.m.set.Name, number), addr: c.address(host), exits: make(chan struct{})}
	if number > 0 {
		p.zone = fmt.Sprint("zone-", number)
	}
	container := c.m.set.Spec.Template.Spec.Containers[0]
	if len(container.Command) > 0 {
		c.t.Fatalf("the manifest replaces the image's entry point by %v", container.Command)
	}
	p.cmd = p.command(container.Args...)
	p.cmd.Stdout, p.cmd.Stderr = &p.log, &p.log
	if err := p.cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	go func() {
		_ = p.cmd.Wait() // wait returns the exit code
		close(p.exits)
	}()
	c.t.Cleanup(func() {
		_ = p.cmd.Process.Kill()
		<-p.exits
	})
	return p
}

// address returns the address with a host part.
func (c *cluster) address(host int) string { return c.network + "." + strconv.Itoa(host) }

// command returns a command in the pod. It sees the cluster's hosts file, and no name server.
func (p *pod) command(args ...string) *exec.Cmd {
	const script = `mount --bind "$1/hosts" /etc/hosts && mount --bind "$1/resolv.conf" /etc/resolv.conf && shift && exec "$@"`
	cmd := exec.Command("unshare", append([]string{"--map-root-user", "--mount", "sh", "-c", script, "sh", p.c.dir, *binary}, args...)...)
	cmd.Env = p.c.environment(p)
	return cmd
}

// exec does what "kubectl exec POD -- /ringkv ARG..." does.
func (p *pod) exec(args ...string) string {
	p.c.t.Helper()
	return p.pipe("", args...)
}

// pipe does what "kubectl exec -i POD -- /ringkv ARG..." does.
func (p *pod) pipe(input string, args ...string) string {
	p.c.t.Helper()
	cmd := p.command(args...)
	cmd.Stdin = strings.NewReader(input)
	cmd.Env = append(cmd.Env, "RINGKV_NODES="+p.address(intstr.FromString("https")))
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		p.c.t.Fatalf("%s: ringkv %v: %v\n%s", p.name, args, err, &stderr)
	}
	p.c.step("ringkv %s", strings.Join(args, " "))
	return string(out)
}

// address returns the address of a port, given by name or number.
func (p *pod) address(port intstr.IntOrString) string {
	for _, known := range p.c.m.set.Spec.Template.Spec.Containers[0].Ports {
		if known.Name == port.StrVal {
			return net.JoinHostPort(p.addr, strconv.Itoa(int(known.ContainerPort)))
		}
	}
	return net.JoinHostPort(p.addr, port.String())
}

// probe asks as a kubelet does, which trusts any certificate.
func (p *pod) probe(get *core.HTTPGetAction) error {
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}}
	url := strings.ToLower(string(get.Scheme)) + "://" + p.address(get.Port) + get.Path
	resp, err := client.Get(url)
	if err != nil {
		return err
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, resp.Status)
	}
	return nil
}

func (p *pod) ended() bool {
	select {
	case <-p.exits:
		return true
	default:
		return false
	}
}

// stop deletes the pod: its process must end by itself within the grace period.
func (p *pod) stop() {
	p.c.t.Helper()
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	if code := p.wait(); code != 0 {
		p.c.t.Fatalf("%s ended with exit code %d\n%s", p.name, code, &p.log)
	}
}

// wait returns the exit code of a process that ends within the grace period.
func (p *pod) wait() int {
	p.c.t.Helper()
	select {
	case <-p.exits:
	case <-time.After(time.Duration(*p.c.m.set.Spec.Template.Spec.TerminationGracePeriodSeconds) * time.Second):
		p.c.t.Fatalf("%s does not end\n%s", p.name, &p.log)
	}
	return p.cmd.ProcessState.ExitCode()
}

// logs waits until the pod has logged text.
func (p *pod) logs(text string) {
	p.c.t.Helper()
	for deadline := time.Now().Add(patience); !strings.Contains(p.log.String(), text); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) || p.ended() {
			p.c.t.Fatalf("%s does not log %q:\n%s", p.name, text, &p.log)
		}
	}
}

func run(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %v: %v\n%s", filepath.Base(name), args, err, out)
	}
}

// trusting returns a transport that trusts only the authority ca, and connects to addr whatever the URL says.
func trusting(t *testing.T, ca, addr string) *http.Transport {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(ca)) {
		t.Fatalf("no certificate: %s", ca)
	}
	return &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, addr)
		},
	}
}
