package badgerdb_test

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"testing"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/badgerdb"
)

// childDir is an environment variable with a directory. If it is set, the test binary commits there until it is killed.
const childDir = "RINGKV_TEST_BADGERDB_CHILD"

// childMain continues the commits in dir. Each has a number and several keys. It prints the number after the commit.
func childMain(dir string) {
	e, err := badgerdb.OpenSmall(dir)
	if err != nil {
		fmt.Println("error", err)
		os.Exit(1)
	}
	for n := lastNumber(e) + 1; ; n++ {
		b := e.Batch()
		for _, prefix := range []string{"first", "second", "third"} {
			if err := b.Set(numbered(prefix, n), numbered("value", n)); err != nil {
				fmt.Println("error", err)
				os.Exit(1)
			}
		}
		if err := b.Commit(); err != nil {
			fmt.Println("error", err)
			os.Exit(1)
		}
		fmt.Println(n)
	}
}

// lastNumber returns the number of the last commit.
func lastNumber(e *badgerdb.Engine) uint64 {
	v := e.View()
	defer v.Close()
	var n uint64
	err := v.Scan([]byte("first"), []byte("firsu"), true, func(_, _ []byte) (bool, error) {
		n++
		return true, nil
	})
	if err != nil {
		fmt.Println("error", err)
		os.Exit(1)
	}
	return n
}

func numbered(prefix string, n uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte(prefix), n)
}

// TestKill kills a process that commits and compacts, several times. All commits that it printed must exist completely, and at most one
// more.
func TestKill(t *testing.T) {
	tier.Long(t)
	const times, most = 18, 60
	dir := t.TempDir()
	rng := seed.Rand(t)
	var reported uint64
	for range times {
		reported = max(reported, runAndKill(t, dir, 1+rng.IntN(most)))
		found := committed(t, dir)
		if found < reported {
			t.Fatalf("%d commits were reported, %d are there", reported, found)
		}
		if found > reported+1 {
			t.Fatalf("%d commits are there, only %d were reported", found, reported)
		}
		reported = found
	}
}

// runAndKill starts a child, kills it after it has printed a number of lines, and returns the last number it printed.
func runAndKill(t *testing.T, dir string, lines int) uint64 {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), childDir+"="+dir)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var last uint64
	scanner := bufio.NewScanner(out)
	for scanner.Scan() {
		n, err := strconv.ParseUint(scanner.Text(), 10, 64)
		if err != nil {
			t.Errorf("child: %s", scanner.Text())
			break
		}
		last = n
		if lines--; lines == 0 {
			if err := cmd.Process.Kill(); err != nil {
				t.Error(err)
			}
		}
	}
	_ = cmd.Wait() // always an error, as it was killed
	return last
}

// committed checks that all commits in a directory are complete, and returns the last one.
func committed(t *testing.T, dir string) uint64 {
	t.Helper()
	e, err := badgerdb.Open(config(dir))
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	v := e.View()
	defer v.Close()
	last := lastNumber(e)
	for n := uint64(1); n <= last; n++ {
		for _, prefix := range []string{"first", "second", "third"} {
			value, err := v.Get(numbered(prefix, n))
			if err != nil || string(value) != string(numbered("value", n)) {
				t.Fatalf("commit %d: key %s: %q, %v", n, prefix, value, err)
			}
		}
	}
	return last
}
