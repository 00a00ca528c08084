package disk_test

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/disk"
)

// TestStalledSyncDelaysNoCollection runs itself under strace, which stalls fdatasync. A garbage collection stops all goroutines, so
// if it waited for the sync, the whole process would.
func TestStalledSyncDelaysNoCollection(t *testing.T) {
	tier.Long(t)
	const fileVariable = "STALLED_FILE"
	if path := os.Getenv(fileVariable); path != "" {
		collectDuringSync(t, path)
		return
	}
	if _, err := exec.LookPath("strace"); err != nil {
		t.Skip("needs strace")
	}
	cmd := exec.Command("strace", "-f", "-o", os.DevNull, "-e", "trace=fdatasync", "-e", "inject=fdatasync:delay_enter=60s",
		os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "GOMAXPROCS=2", fileVariable+"="+filepath.Join(t.TempDir(), "f"))
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	verdict, _ := bufio.NewReader(out).ReadString('\n')
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // strace would wait for the end of the stall
	_ = cmd.Wait()
	if verdict != "PASS\n" {
		t.Errorf("no collection ended during the sync: %q", verdict)
	}
}

func collectDuringSync(t *testing.T, path string) {
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = disk.Sync(f) }()
	for deadline := time.Now().Add(time.Minute); !inFdatasync(); runtime.Gosched() {
		if time.Now().After(deadline) {
			t.Fatal("no thread is seen in fdatasync")
		}
	}
	runtime.GC()
	if !inFdatasync() {
		t.Error("the collection has waited for the sync")
	}
}

func inFdatasync() bool {
	threads, _ := filepath.Glob("/proc/self/task/*/syscall")
	for _, path := range threads {
		if call, _ := os.ReadFile(path); strings.HasPrefix(string(call), strconv.Itoa(syscall.SYS_FDATASYNC)+" ") {
			return true
		}
	}
	return false
}
