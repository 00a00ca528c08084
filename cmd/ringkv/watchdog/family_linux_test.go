package watchdog

import (
	"bufio"
	"fmt"
	"os/exec"
	"syscall"
	"testing"
)

// The command's group may end long before its strays. Its ID is then free for any new process.
func TestFamilySparesALaterGroupWithItsID(t *testing.T) {
	if _, err := exec.LookPath("setsid"); err != nil {
		t.Skip(err)
	}
	// No group has the ID of this process until it gets a line. It then starts a session, and echoes.
	stranger := exec.Command("sh", "-c", "read line; exec setsid sh -c 'echo started; exec cat'")
	in, _ := stranger.StdinPipe()
	pipe, _ := stranger.StdoutPipe()
	if err := stranger.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = in.Close(), stranger.Wait() }()
	out := bufio.NewScanner(pipe)
	answers := func() bool { _, _ = fmt.Fprintln(in); return out.Scan() }

	all := &family{group: group(stranger.Process.Pid)}
	if all.ended() || !answers() {
		t.Fatal("the process is no stray, or has not started its session")
	}
	if !all.ended() {
		t.Error("the family waits for a stranger")
	}
	all.signal(syscall.SIGKILL)
	if !answers() {
		t.Error("the stranger was killed")
	}
}
