package systemtest

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestDocumentedClients reaches a secured node as docs/security.md says: with the command line, curl and the Go SDK.
func TestDocumentedClients(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f := newSecuredFleet(t, 1)
	f.Start(0)
	f.Ready(0)
	dir := t.TempDir()
	shell := func(script string) string {
		t.Helper()
		cmd := exec.Command("bash", "-ec", script)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(fleet.Binary(t))+":"+os.Getenv("PATH"),
			"RINGKV_NODES="+f.Nodes[0].HTTP, "NODE="+f.Nodes[0].HTTP)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
	shell("cp " + fleet.SecretFile() + " cluster.secret")
	shell("ringkv token create shop --read shop/ --write shop/ --ttl 720h --secret-file cluster.secret > shop.token")
	shell("ringkv ca --secret-file cluster.secret > ca.pem")
	shell("ringkv put shop/a 1 --token-file shop.token --ca ca.pem")
	got := shell(`curl -fsS --cacert ca.pem -H @<(echo "Authorization: Bearer $(cat shop.token)") https://$NODE/v1/kv/shop/a`)
	if got != "1" {
		t.Errorf("curl got %q", got)
	}

	pem, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	c, err := client.New(client.Config{
		Nodes: []string{f.Nodes[0].HTTP},
		TLS:   &tls.Config{RootCAs: roots, ServerName: "ringkv.internal"},
		Token: shell("tr -d '\\n' < shop.token"),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if item, err := c.Get(t.Context(), "shop/a"); err != nil || string(item.Value) != "1" {
		t.Errorf("the SDK got %q, %v", item.Value, err)
	}
}
