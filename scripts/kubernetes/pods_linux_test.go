package kubernetes_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
)

var binary = flag.String("binary", "", "ringkv; empty: build it")

// cluster does for the pods of the StatefulSet what Kubernetes does, on loopback and without containers. Every pod is a process with an
// address of its own. Its names are real: the processes see a hosts file of their own.
type cluster struct {
	t       *testing.T
	m       *manifests
	dir     string // has the volumes, the secret and the hosts file
	network string // the first three bytes of the pods' addresses
	names   map[string]string
	begun   time.Time
	image   map[string]string // the variables that the image sets
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{
		t: t, begun: time.Now(), m: build(t), dir: t.TempDir(), names: map[string]string{"localhost": "127.0.0.1"}, image: imageVariables(t),
		network: fmt.Sprintf("127.%d.%d", 1+rand.IntN(250), rand.IntN(250)),
	}
	if *binary == "" {
		*binary = filepath.Join(c.dir, "ringkv")
		run(t, "go", "-C", "../..", "build", "-o", *binary, "./cmd/ringkv")
	}
	if err := os.WriteFile(filepath.Join(c.dir, "resolv.conf"), []byte("nameserver 127.0.0.1\noptions timeout:1 attempts:1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	run(t, *binary, "secret", filepath.Join(c.dir, "cluster.secret"))
	c.publish("localhost", "127.0.0.1")
	return c
}

// step logs what has been reached, and when.
func (c *cluster) step(format string, args ...any) {
	c.t.Helper()
	c.t.Logf("%5.1fs  "+format, append([]any{time.Since(c.begun).Seconds()}, args...)...)
}

// imageVariables returns what the Dockerfile sets.
func imageVariables(t *testing.T) map[string]string {
	text, err := os.ReadFile("../../Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	variables := make(map[string]string)
	for _, word := range strings.Fields(string(text)) {
		if name, value, ok := strings.Cut(word, "="); ok && strings.HasPrefix(name, "RINGKV_") {
			variables[name] = value
		}
	}
	for _, name := range []string{"RINGKV_HTTP", "RINGKV_PEER", "RINGKV_GOSSIP", "RINGKV_DATA_DIR"} {
		if variables[name] == "" {
			t.Fatalf("the Dockerfile does not set %s", name)
		}
	}
	return variables
}

// publish does what the headless service does: it gives a name an address.
func (c *cluster) publish(name, addr string) {
	c.names[name] = addr
	var hosts strings.Builder
	for _, name := range slices.Sorted(maps.Keys(c.names)) {
		fmt.Fprintln(&hosts, c.names[name], name)
	}
	if err := os.WriteFile(filepath.Join(c.dir, "hosts"), []byte(hosts.String()), 0o644); err != nil {
		c.t.Fatal(err)
	}
}

const zoneLabel = "metadata.labels['" + core.LabelTopologyZone + "']"

// publishPod gives a pod its name in the namespace shop. A name server completes the short name only for callers in that namespace.
func (c *cluster) publishPod(name, addr string) {
	short := name + "." + c.m.set.Spec.ServiceName
	c.publish(short, addr)
	c.publish(short+".shop.svc", addr)
}

// environment returns the variables of a pod: those of its image and, over them, those of its manifest.
func (c *cluster) environment(p *pod) []string {
	container := c.m.set.Spec.Template.Spec.Containers[0]
	all := maps.Clone(c.image)
	fields := map[string]string{"metadata.name": p.name, "metadata.namespace": "shop", zoneLabel: p.zone}
	for _, v := range container.Env {
		value, known := v.Value, true
		if v.ValueFrom != nil {
			value, known = fields[v.ValueFrom.FieldRef.FieldPath]
		}
		for name, earlier := range all { // Kubernetes replaces only variables that stand above
			value = strings.ReplaceAll(value, "$("+name+")", earlier)
		}
		if !known || strings.Contains(value, "$(") {
			c.t.Fatalf("variable %s is %q", v.Name, value)
		}
		all[v.Name] = value
	}
	replace := []string{"0.0.0.0", p.addr}
	for _, m := range container.VolumeMounts {
		replace = append(replace, m.MountPath, c.volume(p, m.Name))
	}
	env := []string{"PATH=" + os.Getenv("PATH"), "RINGKV_PARTITIONS=8"} // few partitions move quickly
	// The root is read-only, so /tmp exists only as a volume.
	all["TMPDIR"], replace = "/tmp", append(replace, "/tmp", filepath.Join(c.dir, "absent"))
	for name, value := range all {
		env = append(env, name+"="+strings.NewReplacer(replace...).Replace(value))
	}
	return env
}

// volume returns the directory that a pod sees as a volume. That of a claim is the pod's own, and outlives it.
func (c *cluster) volume(p *pod, name string) string {
	if name == c.m.set.Spec.VolumeClaimTemplates[0].Name {
		return filepath.Join(c.dir, name+"-"+p.name)
	}
	return c.dir
}

// TestPods forms a cluster of the pods, replaces one and adds one. scripts/container-test.sh removes a node.
func TestPods(t *testing.T) {
	c := newCluster(t)
	pods := make([]*pod, *c.m.set.Spec.Replicas)
	for i := range pods {
		pods[i] = c.start(i, i+1)
	}
	for _, p := range pods {
		p.logs("waiting until this node's name leads to it") // names come after the pods
	}
	for _, p := range pods {
		c.publishPod(p.name, p.addr)
	}
	c.publishPod("ringkv-3", c.address(4)) // processes read a changed hosts file after 5 s
	for _, p := range pods {
		p.ready()
	}
	pods[0].exec("put", "greeting", "hello")
	pods[0].pipe("key,value\npiped,1\n", "import", "-")
	c.testService(pods[2])

	pods[1].stop()
	pods[1] = c.start(1, 11) // in another place, with another address
	c.publishPod(pods[1].name, pods[1].addr)
	pods[1].ready()
	if got := pods[1].exec("get", "greeting"); got != "hello" {
		t.Errorf("the replaced pod has %q", got)
	}

	c.start(3, 4).ready()
	for deadline, status := time.Now().Add(patience), ""; strings.Count(status, " active ") != 4; status = pods[0].exec("status") {
		if time.Now().After(deadline) {
			t.Fatalf("not four active nodes:\n%s", status)
		}
	}
	if status := pods[0].exec("status", "--json"); !strings.Contains(status, `"zone":"zone-3"`) {
		t.Errorf("the new node lacks the zone of its machine:\n%s", status)
	}
	if env := c.environment(pods[0]); !slices.Contains(env, "RINGKV_ADVERTISE=ringkv-0.ringkv-nodes.shop.svc") {
		t.Errorf("a pod advertises no name that other namespaces resolve: %q", env)
	}
}

// testService shows that the certificate of a node is valid for the name of the clients' service.
func (c *cluster) testService(p *pod) {
	service := c.m.services["ringkv"]
	url := fmt.Sprintf("https://%s.shop:%d/readyz", service.Name, service.Spec.Ports[0].Port)
	client := http.Client{Transport: trusting(c.t, p.exec("ca"), p.address(service.Spec.Ports[0].TargetPort)), Timeout: 10 * time.Second}
	resp, err := client.Get(url)
	if err != nil {
		c.t.Fatal(err)
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		c.t.Errorf("%s: %s", url, resp.Status)
	}
}

// patience is how long a probe may fail here, on a busy machine.
const patience = 2 * time.Minute

// ready waits as Kubernetes does until the pod gets requests: until it has started, and then until it is ready.
func (p *pod) ready() {
	p.c.t.Helper()
	defer p.c.step("%s is ready", p.name)
	container := p.c.m.set.Spec.Template.Spec.Containers[0]
	for _, probe := range []*core.Probe{container.StartupProbe, container.LivenessProbe, container.ReadinessProbe} {
		for deadline := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) {
			err := p.probe(probe.HTTPGet)
			if err == nil {
				break
			}
			if time.Now().After(deadline) || p.ended() {
				p.c.t.Fatalf("%s: %v\n%s", p.name, err, &p.log)
			}
		}
	}
}
