package systemtest

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestNodeRecipe shows that the recipe for Node makes each deposit once and follows every entry while the node that it uses is killed.
func TestNodeRecipe(t *testing.T) {
	tier.Search(t)
	needProgram(t, "node")
	t.Parallel()
	t.Run("scripted nodes", func(t *testing.T) {
		if out, err := exec.CommandContext(t.Context(), "node", "--test", checkout+"/recipes/node/ringkv.test.mjs").CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
	})
	fleet.InBothShapes(t, func(t *testing.T) { fleet.InWay(t, testNodeRecipe, fleet.Secured, fleet.Today) })
}

func testNodeRecipe(t *testing.T) {
	const deposits, accounts = 150, 250 // each more than a page
	f, c := fleet.StartCluster(t, 3, "--partitions", "8")
	f.Eventually("the cluster has journals", func() bool { return f.Command(t.Context(), f.Nodes, "upgrade", "finish").Run() == nil })
	if out, err := nodeCommand(f, "--test", checkout+"/recipes/node/arguments.test.mjs").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	follower := startLedger(f, "follow", "7")
	depositor := startLedger(f, append([]string{"deposit", "7"}, slices.Repeat([]string{"2"}, deposits)...)...)
	var position string
	for n := 1; n <= deposits; n++ {
		if n == 20 {
			f.Nodes[0].Kill()
		}
		if number := depositor(); number != fmt.Sprint(n) {
			t.Fatalf("deposit %d has the number %q", n, number)
		}
	}
	for n := 1; n <= deposits; n++ {
		line := follower()
		if !strings.HasPrefix(line, fmt.Sprint(n, ".")) || !strings.Contains(line, fmt.Sprintf(` {"amount":2,"balance":%d,"at":`, 2*n)) {
			t.Fatalf("entry %d is %q", n, line)
		}
		if n == 10 {
			position, _, _ = strings.Cut(line, " ")
		}
	}
	if line := startLedger(f, "follow", "7", position)(); !strings.HasPrefix(line, "11.") {
		t.Errorf("after %s comes %q", position, line)
	}

	var others []client.KeyValue
	for i := range accounts {
		others = append(others, client.KeyValue{Key: fmt.Sprintf("acct/%03d", i), Value: []byte("0")})
	}
	if _, err := c.PutMany(t.Context(), others); err != nil {
		t.Fatal(err)
	}
	balances := startLedger(f, "balances")
	for _, other := range others {
		if line := balances(); line != other.Key+" 0" {
			t.Fatalf("got %q, want %s", line, other.Key)
		}
	}
	if line := balances(); line != fmt.Sprint("acct/{7} ", 2*deposits) {
		t.Errorf("the last balance is %q", line)
	}
}

// nodeCommand returns a run of Node that can reach the cluster, and ends with the test.
func nodeCommand(f *fleet.Fleet, args ...string) *exec.Cmd {
	t := f.T
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "node", args...)
	cmd.Env = append(os.Environ(), "RINGKV_NODES="+strings.Join(f.Addrs(), ","))
	if f.Nodes[0].Secured {
		ca := filepath.Join(t.TempDir(), "ca.pem")
		if err := os.WriteFile(ca, []byte(f.Ringkv("ca")), 0o600); err != nil {
			t.Fatal(err)
		}
		_, token := fleet.Credentials()
		cmd.Env = append(cmd.Env, "NODE_EXTRA_CA_CERTS="+ca, "RINGKV_TOKEN="+token)
	}
	return cmd
}

// startLedger runs ledger.mjs until the test ends. The result returns the next line of its output or its errors, and "" at their end.
func startLedger(f *fleet.Fleet, args ...string) (nextLine func() string) {
	t := f.T
	t.Helper()
	cmd := nodeCommand(f, append([]string{"--no-warnings", checkout + "/recipes/node/ledger.mjs"}, args...)...)
	out, err := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := cmp.Or(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
	lines := bufio.NewScanner(out)
	return func() string {
		lines.Scan()
		return lines.Text()
	}
}
