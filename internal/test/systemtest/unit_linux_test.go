package systemtest

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/freeport"
)

// TestUnit runs the command of the Debian package's systemd unit with its settings file, and is systemd for it: it passes the secret
// as a credential, and reads what the node notifies it of. scripts/deb-test.sh does the same with the real systemd.
func TestUnit(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	data, err := os.ReadFile(fleet.SecretFile())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "cluster.secret"), data, 0o400); err != nil {
		t.Fatal(err)
	}
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(dir, "notify"), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()

	ports := freeport.Addrs(t, 3)
	p := &fleet.Node{Name: "unit", HTTP: ports[0], Secured: true}
	args := strings.Fields(setting(t, "ExecStart"))
	for i, arg := range args {
		args[i] = strings.Replace(arg, "/etc/ringkv/", "../../../deploy/debian/", 1)
	}
	cmd := exec.Command(fleet.Binary(t), args[1:]...)
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+socket.LocalAddr().String(), "CREDENTIALS_DIRECTORY="+dir,
		"RINGKV_HTTP="+ports[0], "RINGKV_PEER="+ports[1], "RINGKV_GOSSIP="+ports[2], "RINGKV_DATA_DIR="+filepath.Join(dir, "data"))
	cmd.Stdout, cmd.Stderr = &p.Log, &p.Log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Process.Kill() }()

	expect(t, socket, p, "READY=1")
	if resp, err := p.HTTPClient(time.Minute).Get(p.URL("/healthz")); err != nil {
		t.Errorf("the node said that it is ready: %v", err)
	} else {
		_ = resp.Body.Close()
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	expect(t, socket, p, "STOPPING=1")
	if err := cmd.Wait(); err != nil {
		t.Errorf("the node ended with %v:\n%s", err, p.Log.String())
	}
}

// setting returns the value of a key of the unit.
func setting(t *testing.T, key string) string {
	t.Helper()
	unit, err := os.ReadFile("../../../deploy/systemd/ringkv.service")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(unit), "\n"+key+"=")
	if !found {
		t.Fatalf("the unit does not set %s", key)
	}
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// expect reads the next message of a node to its service manager, whose first line must be want.
func expect(t *testing.T, socket *net.UnixConn, p *fleet.Node, want string) {
	t.Helper()
	if err := socket.SetReadDeadline(time.Now().Add(fleet.Patience)); err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 4096)
	n, err := socket.Read(b)
	if got, _, _ := strings.Cut(string(b[:n]), "\n"); err != nil || got != want {
		t.Fatalf("the node notified its manager of %q, %v, want %s:\n%s", got, err, want, p.Log.String())
	}
}
