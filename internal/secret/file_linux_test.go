package secret_test

import (
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestFileOfAnotherUser reads a secret as a container does whose user does not own the file.
func TestFileOfAnotherUser(t *testing.T) {
	tier.Long(t)
	if syscall.Geteuid() != 0 {
		t.Skip("only root can read files as another user")
	}
	path := filepath.Join(t.TempDir(), "cluster.secret")
	if _, err := secret.Create(path); err != nil {
		t.Fatal(err)
	}
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // without an unlock, the thread ends with the goroutine
		err := syscall.Setfsuid(65532)
		if err == nil {
			_, err = secret.Read(path)
		}
		result <- err
	}()
	if err := <-result; err == nil || !strings.Contains(err.Error(), "its owner") {
		t.Errorf("error %v does not say what to do", err)
	}
}
