package systemtest

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/testlog"
)

// pythonWriter puts each key of its standard input.
const pythonWriter = `
import sys, ringkv
kv = ringkv.Client(sys.argv[1], ca=sys.argv[2], token_file=sys.argv[3], direct=True, timeout=120)
for line in sys.stdin:
    kv.put(line.strip(), "")
`

// lastingClients start before the secret is replaced, and are never restarted. All but the archiver use only the first node.
type lastingClients struct {
	f        *fleet.Fleet
	caFile   string
	sdk      *client.Client
	python   io.Writer   // takes keys; nil without Python
	output   testlog.Log // of ringkv watch, and the errors of Python
	archiver *fleet.Archiver
	rounds   int
}

// startLastingClients gives the archiver and ringkv watch the secret file, and the programs a token and the output of ringkv ca.
func startLastingClients(f *fleet.Fleet, secretFile string, s secret.Secret) *lastingClients {
	t, dir, node := f.T, f.T.TempDir(), f.Nodes[0].HTTP
	l := &lastingClients{f: f, caFile: filepath.Join(dir, "ca.pem")}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("output of the clients:\n%s", l.output.String())
		}
	})
	l.trust(s)
	token, err := f.Command(t.Context(), f.Nodes, "token", "create", "shop", "--write", "lasting/", "--secret-file", secretFile).Output()
	tokenFile := filepath.Join(dir, "token")
	if err != nil || os.WriteFile(tokenFile, token, 0o600) != nil {
		t.Fatalf("no token: %v", err)
	}
	l.sdk = connect(f, client.Config{Nodes: []string{node}, Direct: true, CAFile: l.caFile, TokenFile: tokenFile})

	target := filepath.Join(dir, "archive")
	l.archiver = f.NewArchiver(target, target, "--secret-file", secretFile, "--interval", "500ms")
	l.archiver.Start()
	l.run(f.Command(t.Context(), f.Nodes[:1], "watch", "lasting/", "--initial", "--secret-file", secretFile))

	if _, err := exec.LookPath("python3"); err != nil && os.Getenv("CI") == "" {
		t.Logf("%v: the Python client is not tested", err)
		return l
	}
	python := exec.CommandContext(t.Context(), "python3", "-B", "-c", pythonWriter, node, l.caFile, tokenFile)
	python.Dir = "../../../api/python"
	if l.python, err = python.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	l.run(python)
	return l
}

// run starts a command that ends with the test.
func (l *lastingClients) run(cmd *exec.Cmd) {
	cmd.Stdout, cmd.Stderr = &l.output, &l.output
	if err := cmd.Start(); err != nil {
		l.f.T.Fatal(err)
	}
	l.f.T.Cleanup(func() { _ = cmd.Wait() })
}

// trust gives the programs the output of ringkv ca.
func (l *lastingClients) trust(secrets ...secret.Secret) {
	if err := os.WriteFile(l.caFile, secret.CA(secrets), 0o600); err != nil {
		l.f.T.Fatal(err)
	}
}

// work requires that both programs write a key, that the watch prints them, and that the archive goes on.
func (l *lastingClients) work(t *testing.T, operator *client.Client) {
	t.Helper()
	l.rounds++
	keys := []string{fmt.Sprint("lasting/go/", l.rounds)}
	if _, err := l.sdk.Put(t.Context(), keys[0], nil); err != nil {
		t.Fatal(err)
	}
	if l.python != nil {
		keys = append(keys, fmt.Sprint("lasting/python/", l.rounds))
		if _, err := fmt.Fprintln(l.python, keys[1]); err != nil {
			t.Fatal(err)
		}
	}
	for _, key := range keys {
		l.f.Eventually("ringkv watch prints "+key, func() bool { return strings.Contains(l.output.String(), "\t"+key+"\n") })
	}
	l.archiver.AwaitMoment(operator)
}
