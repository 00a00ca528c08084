package systemtest

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/freeport"
)

// partitionsPage is the one page that TestManual runs with runPartitionsGuide, because its examples name several machines.
const partitionsPage = "docs/change-partitions.md"

func runPartitionsGuide(t *testing.T, m manual, _ []string, judge judge) {
	fleet.InWay(t, func(t *testing.T) { followPartitionsGuide(t, m.read(t, partitionsPage), judge) }, fleet.Secured)
}

// followPartitionsGuide follows the guide from three nodes with one partition, which have an archiver already. A machine is a directory, a
// name and some loopback ports.
func followPartitionsGuide(t *testing.T, guide string, judge judge) {
	old, c := fleet.StartCluster(t, 3, "--partitions", "1")
	if _, err := c.Put(t.Context(), "greeting", []byte("hello")); err != nil {
		t.Fatal(err)
	}
	offSite := old.NewArchiver(t.TempDir(), "")
	offSite.Start()
	offSite.AwaitMoment(c)
	var actual []string
	for i, node := range old.Nodes {
		actual = append(actual, fmt.Sprintf("10.0.0.%d:8080", i+1), node.HTTP)
		for j, addr := range freeport.Addrs(t, 4) {
			actual = append(actual, fmt.Sprintf("10.0.0.%d:%d", i+1, [...]int{9080, 8947, 8946, 6380}[j]), addr)
		}
	}
	env := securedEnv(t)
	judge(t, func(t testing.TB) { moveToSecondService(t, guide, old, actual, env) })
}

// moveToSecondService runs the steps of the guide, and checks that the new nodes serve without the old ones.
func moveToSecondService(t testing.TB, guide string, old *fleet.Fleet, actual, env []string) {
	var m *manualCluster
	for i := range old.Nodes {
		m = &manualCluster{dir: t.TempDir(), actual: actual, env: env}
		m.startSecondService(t, guide, i+1)
	}
	for _, block := range blocks(guide, "console") {
		m.runConsole(t, block)
	}

	for _, node := range old.Nodes {
		node.Kill()
	}
	m.runConsole(t, "$ ringkv get greeting --node 10.0.0.3:9080\nhello")
	redis, err := net.Dial("tcp", m.adapt("10.0.0.3:6380"))
	if err != nil {
		t.Fatalf("the new node has no Redis port: %v", err)
	}
	_ = redis.Close()
}

// securedEnv returns the environment of an operator who has the secret.
func securedEnv(t *testing.T) []string {
	return append(os.Environ(), "PATH="+filepath.Dir(fleet.Binary(t))+":"+os.Getenv("PATH"), "RINGKV_SECRET_FILE="+fleet.SecretFile())
}

// startSecondService writes the guide's settings and unit for the machine with a number. Then it does what systemd would do.
func (m *manualCluster) startSecondService(t testing.TB, guide string, number int) {
	settings := regexp.MustCompile(`(?m)^(\w+): 10.0.0.1:`).ReplaceAllString(blocks(guide, "yaml")[0], fmt.Sprintf("$1: 10.0.0.%d:", number))
	settings = strings.Replace(settings, "name: n1", fmt.Sprint("name: n", number), 1)
	refuseForeignAddress(t, m.adapt(settings))
	inDir := strings.NewReplacer("/etc/ringkv/", m.dir+"/", "/var/lib/", m.dir+"/", "/etc/systemd/system/", m.dir+"/",
		"/usr/lib/systemd/system/", m.dir+"/", "/usr/bin/", "")
	for name, text := range map[string]string{
		"ringkv-64.yaml": inDir.Replace(m.adapt(settings)), "ringkv.service": readFile(t, "deploy/systemd/ringkv.service"),
	} {
		if err := os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const enable = "systemctl enable --now " // the test must run nothing from here on, nor the other blocks: they change the machine
	script, rest, _ := strings.Cut(commandWith(t, guide, enable), enable)
	if strings.Contains(script, "systemctl") {
		t.Fatalf("the test must not run systemctl:\n%s", script)
	}
	service := strings.Fields(rest)[0]
	unit, exitCode := m.shell(t, inDir.Replace(script)+"cat "+service+".service", nil)
	value := func(key string) string {
		_, rest, _ := strings.Cut(unit, "\n"+key+"=")
		line, _, _ := strings.Cut(rest, "\n")
		return line
	}
	writable := "/var/lib/" + value("StateDirectory")
	if exitCode != 0 || !strings.Contains(settings, "data-dir: "+writable+"\n") || value("WorkingDirectory") != writable {
		t.Fatalf("the service cannot write to its data directory:\n%s", unit)
	}
	m.background(t, inDir.Replace(value("ExecStart")))
}
