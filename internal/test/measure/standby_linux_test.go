package measure

import (
	"bufio"
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/archivetest"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

var (
	standbyKeys = flag.Int("standby-keys", 0, "keys of the source in TestStandby and TestStandbyMemory, such as 1000000")
	standbyFor  = flag.Duration("standby-for", 20*time.Second, "how long TestStandby runs transfers")
)

const (
	transferRate = 1000 // a second
	loadPatience = time.Hour
)

// TestStandby measures a standby of three nodes: the age of its data and its CPU time under transfers, then a switchover to it, a failover
// from it, and a restore of the same keys. It only reports the figures.
func TestStandby(t *testing.T) {
	if *standbyKeys < 2 {
		t.Skip("a measurement, not a test: give -standby-keys a number, such as 1000000, on a quiet machine")
	}
	first, c := fleet.StartCluster(t, 3)
	_, err := c.Import(t.Context(), func(yield func(client.Item, error) bool) {
		for i := 0; i < *standbyKeys && yield(client.Item{Key: accountKey(i), Value: []byte("1000")}, nil); i++ {
		}
	}, client.ImportOptions{})
	if err != nil {
		t.Fatal(err)
	}
	a, second, follower := startStandby(t, first, c)
	measureFollowing(t, c, a, follower)

	began := switchOver(t, a, follower.Fleet, first)
	payFirst(t, second, "switchover, from the suspension", began)
	loseSite(a)

	a, third, follower := startStandby(t, follower.Fleet, second)
	transferAtRate(t, second, 3*time.Second)
	loseSite(a)
	began = time.Now()
	a.Must(follower.Fleet, "standby", "promote", a.Target, "--yes")
	payFirst(t, third, "failover", began)
	for _, p := range follower.Fleet.Nodes {
		p.Kill()
	}

	empty, fourth := fleet.StartCluster(t, 3)
	began = time.Now()
	a.Must(empty, "restore", a.Target, "--at", "latest")
	payFirst(t, fourth, "restore", began)
}

func accountKey(i int) string { return fmt.Sprintf("acct/%08d", i) }

func transfer(t *testing.T, c *client.Client) error {
	from := rand.IntN(*standbyKeys)
	to := (from + 1 + rand.IntN(*standbyKeys-1)) % *standbyKeys
	_, err := c.Transact(t.Context(), client.NewTxn().Add(accountKey(from), -1).Add(accountKey(to), 1))
	return err
}

func payFirst(t *testing.T, c *client.Client, what string, began time.Time) {
	if err := transfer(t, c); err != nil {
		t.Fatal(err)
	}
	t.Logf("%s: the first payment commits after %v", what, time.Since(began).Round(10*time.Millisecond))
}

func loseSite(a *fleet.Archiver) {
	for _, p := range a.Fleet.Nodes {
		p.Kill()
	}
	a.End(syscall.SIGKILL)
}

// startStandby archives a cluster, and returns when a new one has completed its first load.
func startStandby(t *testing.T, source *fleet.Fleet, c *client.Client) (a *fleet.Archiver, standby *client.Client, follower *fleet.Archiver) {
	dir := t.TempDir()
	a = source.NewArchiver(dir, dir)
	a.Start()
	source.Within(loadPatience, "the full backup", func() bool { return !a.Last().IsZero() })
	a.AwaitMoment(c)
	f, standby := fleet.StartCluster(t, 3)
	follower, began := a.NewFollower(f), time.Now()
	follower.Start()
	awaitFollowing(follower)
	t.Logf("the first load takes %v", time.Since(began).Round(time.Second/10))
	return a, standby, follower
}

func awaitFollowing(follower *fleet.Archiver) {
	follower.Fleet.Within(loadPatience, "the first load", func() bool {
		select {
		case <-follower.Ended:
			follower.Fleet.T.Fatal("the follower has ended")
		default:
		}
		return strings.Contains(follower.Log.String(), "the standby follows the archive")
	})
}

// transferAtRate starts transfers at transferRate, and returns how many a second have committed.
func transferAtRate(t *testing.T, c *client.Client, d time.Duration) (rate float64) {
	var (
		running   sync.WaitGroup
		committed atomic.Int64
	)
	start := time.Now()
	for i := range int(d.Seconds() * transferRate) {
		time.Sleep(time.Until(start.Add(time.Duration(i) * time.Second / transferRate))) // this is the rate, and no wait for an event
		running.Go(func() {
			if transfer(t, c) == nil {
				committed.Add(1)
			}
		})
	}
	running.Wait()
	return float64(committed.Load()) / time.Since(start).Seconds()
}

func measureFollowing(t *testing.T, source *client.Client, a, follower *fleet.Archiver) {
	standby := follower.Fleet.Client()
	defer standby.Close()
	transferAtRate(t, source, 3*time.Second) // the restore point of an idle source is up to 30 s old
	cpu := func() [3]time.Duration {
		return [3]time.Duration{cpuTime(a.Fleet), cpuTime(follower.Fleet), cpuTime(&fleet.Fleet{T: t}, follower.Cmd.Process.Pid)}
	}
	before, began, done := cpu(), time.Now(), make(chan float64)
	go func() { done <- transferAtRate(t, source, *standbyFor) }()
	var oldest time.Duration
	for tick := time.Tick(100 * time.Millisecond); ; {
		select {
		case <-tick:
			s, err := standby.StandbyProgress(t.Context())
			if err != nil {
				t.Error(err)
			}
			oldest = max(oldest, time.Duration(s.AgeMs)*time.Millisecond)
		case rate := <-done:
			after, took := cpu(), time.Since(began)
			percent := func(i int) float64 { return 100 * float64(after[i]-before[i]) / float64(took) }
			t.Logf("%.0f transfers a second: the standby's data is at most %v old", rate, oldest)
			t.Logf("percent of a core: the source's nodes %.1f, the standby's nodes %.1f, the follower %.1f", percent(0), percent(1), percent(2))
			return
		}
	}
}

// TestStandbyMemory compares the peak memory of "standby run" with that for a tenth of the keys. It covers the first load, and 500 steps of
// 200 writes each.
func TestStandbyMemory(t *testing.T) {
	if *standbyKeys < 10 {
		t.Skip("it loads many keys: give -standby-keys a number, such as 1000000")
	}
	peak := func(keys int) int64 {
		w := archivetest.New(t, t.TempDir(), "shop", false)
		write := func(i int) { w.Put(accountKey(i), fmt.Sprintf("%020d", rand.Uint64())) }
		for i := range keys {
			write(i)
		}
		w.Full()
		f, c := fleet.StartCluster(t, 1, "--partitions", "4")
		defer f.Nodes[0].Kill()
		follower := f.NewArchiver(w.Dir, w.Dir).NewFollower(f)
		follower.Start()
		defer follower.End(syscall.SIGTERM)
		awaitFollowing(follower)
		for range 500 {
			for range 200 {
				write(rand.IntN(keys))
			}
			w.Changes()
		}
		f.Within(loadPatience, "the steps", func() bool {
			s, err := c.StandbyProgress(t.Context())
			return err == nil && s.Applied.Time.Equal(w.Time)
		})
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", follower.Cmd.Process.Pid))
		_, rest, _ := strings.Cut(string(status), "VmHWM:")
		var kib int64
		if _, bad := fmt.Sscan(rest, &kib); err != nil || bad != nil {
			t.Fatal(err, bad)
		}
		t.Logf("%d keys: at most %.1f MiB", keys, float64(kib)/1024)
		return kib
	}
	if small, large := peak(*standbyKeys/10), peak(*standbyKeys); large > 2*small {
		t.Errorf("ten times the keys take %.2f times the memory", float64(large)/float64(small))
	}
}

// switchOver runs a switchover, and returns when it has logged the suspension. The rehearsal before that is no downtime.
func switchOver(t *testing.T, a *fleet.Archiver, standby, source *fleet.Fleet) (suspended time.Time) {
	cmd := a.Command(standby, "switchover", a.Target, "--from", source.Nodes[0].HTTP)
	log, err := cmd.StderrPipe()
	if err := cmp.Or(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(log); lines.Scan(); {
		if strings.Contains(lines.Text(), "the source is suspended") {
			suspended = time.Now()
		}
	}
	if err := cmd.Wait(); err != nil || suspended.IsZero() {
		t.Fatalf("the switchover has logged its suspension at %v, and ended with %v", suspended, err)
	}
	return suspended
}
