package systemtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/freeport"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

// testPartitionsGuide follows the guide from three nodes with one partition. A machine is a directory, a host name and some loopback
// ports. A block with $ip runs on each machine.
func testPartitionsGuide(t *testing.T) {
	old, c := fleet.StartCluster(t, 3, "--partitions", "1")
	if _, err := c.Put(t.Context(), "greeting", []byte("hello")); err != nil {
		t.Fatal(err)
	}
	var actual []string
	for i, node := range old.Nodes {
		actual = append(actual, fmt.Sprintf("10.0.0.%d:8080", i+1), node.HTTP)
		for j, addr := range freeport.ForTest(t, 3) {
			actual = append(actual, fmt.Sprintf("10.0.0.%d:%d", i+1, [...]int{9080, 8947, 8946}[j]), addr)
		}
	}
	env := append(os.Environ(), "PATH="+filepath.Dir(fleet.Binary(t))+":"+os.Getenv("PATH"), "RINGKV_SECRET_FILE="+fleet.SecretFile())
	var machines []*manualCluster
	for _, node := range old.Nodes {
		machines = append(machines, &manualCluster{dir: t.TempDir(), actual: actual, env: append(slices.Clone(env), "RINGKV_NAME="+node.Name)})
	}

	_, guide, _ := strings.Cut(readFile(t, standbyGuide), partitionsGuide)
	for _, block := range blocks(guide, "console") {
		on := machines[:1]
		if strings.Contains(block, "$ip") {
			on = machines
		}
		for i, m := range on {
			block := strings.ReplaceAll(block, "$ip", fmt.Sprint("10.0.0.", i+1))
			if strings.Contains(m.adapt(block), "10.0.0.") { // it would reach somebody else's machine
				t.Fatalf("an address is none of this test's:\n%s", m.adapt(block))
			}
			m.runConsole(t, block)
		}
	}

	for _, node := range old.Nodes {
		node.Kill()
	}
	machines[2].runConsole(t, "$ ringkv get greeting --node 10.0.0.3:9080\nhello")
}
