package systemtest

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/repair/offline"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage"
)

// A crash is a cluster of three nodes of a release that was killed in the middle of some work. Its directory, below "crashes", has the
// data directory of each node and a record. TestWriteReleasedCrashes writes them.
const (
	crashInDoubt    = "doubt"    // partitions have prepared transactions, and have not logged their end
	crashInSnapshot = "snapshot" // n3 has installed a part of a raft snapshot of the only partition
	crashInRestore  = "restore"  // the cluster has loaded a part of the backup restoredFile

	restoredFile = "source.backup"
)

// crashRecord tells what must be found in a crash.
type crashRecord struct {
	// Keys were acknowledged, or are in the backup that is being restored. See describeKeys.
	Keys map[string]string `json:"keys,omitempty"`
	// Transfers are the acknowledged transactions of each teller. Its last one may have been done without an answer.
	Transfers []int `json:"transfers,omitempty"`
	// InDoubt are the tellers that have a transaction in doubt.
	InDoubt []int `json:"in_doubt,omitempty"`
}

// TestReleasedTransactionsInDoubt shows that today's build finishes the transactions that a killed cluster of a release left in doubt.
// Each is applied to all its keys or to none, no acknowledged write is missing, and no key stays locked.
func TestReleasedTransactionsInDoubt(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withReleasedCrashes(t, crashInDoubt, func(t *testing.T, dir string, r *crashRecord) {
		f, c := openCrash(t, dir)
		if len(r.InDoubt) == 0 {
			t.Fatal("the record has no transaction in doubt")
		}
		for teller, acknowledged := range r.Transfers {
			done := transfersOf(f, c, teller)
			if done != acknowledged && done != acknowledged+1 {
				t.Errorf("teller %d did %d transfers, and %d were acknowledged", teller, done, acknowledged)
			}
			if _, err := c.Transact(t.Context(), tellerTxn(teller)); err != nil {
				t.Fatalf("the next transfer of teller %d: %v", teller, err)
			}
			if now := transfersOf(f, c, teller); now != done+1 {
				t.Errorf("teller %d has %d transfers after the next one, want %d", teller, now, done+1)
			}
		}
		if _, err := c.DeletePrefix(t.Context(), tellerPrefix); err != nil {
			t.Fatal(err)
		}
		wantKeys(f, r.Keys)
	})
}

const tellerPrefix = "teller/"

// tellerKeys returns the keys that only one teller writes. Each of its transactions adds 1 to all of them.
func tellerKeys(teller int) (keys []string) {
	for i := range 4 {
		keys = append(keys, fmt.Sprintf("%s%d/%d", tellerPrefix, teller, i))
	}
	return keys
}

// tellerProtocol spreads the commit protocols over the tellers.
func tellerProtocol(teller int) api.TxnProtocol {
	return []api.TxnProtocol{api.ProtocolAuto, api.Protocol2PC, api.Protocol3PC}[teller%3]
}

func tellerTxn(teller int) *client.Txn {
	txn := client.NewTxn(client.Protocol(tellerProtocol(teller)))
	for _, key := range tellerKeys(teller) {
		txn.Add(key, 1)
	}
	return txn
}

// transfersOf returns the number of a teller's transactions that were applied, and requires that all its keys agree on it.
func transfersOf(f *fleet.Fleet, c *client.Client, teller int) int {
	t := f.T
	t.Helper()
	var values []string
	for _, key := range tellerKeys(teller) {
		f.Eventually("a node reads "+key, func() bool {
			item, err := c.Get(t.Context(), key)
			if errors.Is(err, client.ErrNotFound) {
				t.Fatalf("%s is lost", key)
			}
			if err == nil {
				values = append(values, string(item.Value))
			}
			return err == nil
		})
	}
	for _, value := range values {
		if value != values[0] {
			t.Fatalf("the keys of teller %d have %q: a transaction was applied in part", teller, values)
		}
	}
	done, err := strconv.Atoi(values[0])
	if err != nil {
		t.Fatal(err)
	}
	return done
}

// TestReleasedHalfInstalledSnapshot shows that a node which a release left with a part of a raft snapshot gets the whole partition.
func TestReleasedHalfInstalledSnapshot(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withReleasedCrashes(t, crashInSnapshot, func(t *testing.T, dir string, r *crashRecord) {
		f, c := openCrash(t, dir)
		wantKeys(f, r.Keys)
		f.Eventually("the replica of n3 has joined", func() bool {
			now, ringErr := c.Ring(t.Context())
			moves, err := c.Moves(t.Context())
			return ringErr == nil && err == nil && len(moves) == 0 && len(now.Partitions[0].Replicas) == len(f.Nodes)
		})
		f.Ringkv("put", "after", "new")
		receiver := f.ClientOf(2)
		f.Eventually("n3 has a later write", func() bool {
			_, err := receiver.Get(t.Context(), "after", client.Stale())
			return err == nil
		})
		if err := f.Nodes[2].Stop(); err != nil {
			t.Fatal(err)
		}
		n := openStopped(t, f.Nodes[2].Dir)
		defer n.Close()
		view := n.Engine.View()
		defer view.Close()
		for i := range bulkKeys {
			if item, err := storage.Get(view, 0, []byte(bulkKey(i))); err != nil || !bytes.Equal(item.Value, bulkValue(i)) {
				t.Errorf("the replica of n3 has %d bytes of %s, or other bytes than were written: %v", len(item.Value), bulkKey(i), err)
			}
		}
	})
}

// bulkKeys is the number of keys in a snapshot or a restore. Their 16 MiB take many steps, and compress to a small file.
const bulkKeys = 64

func bulkKey(i int) string { return fmt.Sprintf("bulk/%02d", i) }

func bulkValue(i int) []byte { return bytes.Repeat([]byte{byte('0' + i)}, 256<<10) }

// TestReleasedInterruptedRestore shows that today's build finishes a restore that a release has begun, or undoes it.
func TestReleasedInterruptedRestore(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withReleasedCrashes(t, crashInRestore, func(t *testing.T, dir string, r *crashRecord) {
		for _, end := range []struct {
			name string
			args []string
			keys map[string]string
		}{
			{"finish", []string{"restore", filepath.Join(dir, restoredFile), "--keep-ttl"}, r.Keys},
			{"undo", []string{"restore", "--undo"}, nil},
		} {
			t.Run(end.name, func(t *testing.T) {
				f, c := openCrash(t, dir)
				if _, err := f.ClientOf(0).Get(t.Context(), bulkKey(0)); !errors.Is(err, api.ErrRestoring) {
					t.Errorf("a get during the restore: %v, want it refused", err)
				}
				f.Ringkv(end.args...)
				wantKeys(f, end.keys)
				for i := range bulkKeys {
					if _, err := c.Put(t.Context(), bulkKey(i), []byte("new")); err != nil {
						t.Fatalf("a put after the restore: %v", err)
					}
				}
			})
		}
	})
}

// withReleasedCrashes runs a test with the crash of that name of each release that has one.
func withReleasedCrashes(t *testing.T, crash string, test func(t *testing.T, dir string, r *crashRecord)) {
	records, err := filepath.Glob(filepath.Join(releasedDir, "*", "crashes", crash, "record.json"))
	if err != nil || len(records) == 0 {
		t.Fatalf("no crash %q in %s: %v", crash, releasedDir, err)
	}
	for _, name := range records {
		commit, _, _ := strings.Cut(strings.TrimPrefix(filepath.ToSlash(name), releasedDir+"/"), "/")
		t.Run(commit, func(t *testing.T) {
			var r crashRecord
			readJSON(t, name, &r)
			test(t, filepath.Dir(name), &r)
		})
	}
}

// openCrash starts today's build on the data directories of a crash. The nodes get new addresses, and find each other through --join.
func openCrash(t *testing.T, dir string) (*fleet.Fleet, *client.Client) {
	t.Helper()
	f := fleet.New(t, 3)
	for i, p := range f.Nodes {
		unpackNode(f, i, filepath.Join(dir, p.Name+".tar.gz"))
	}
	f.StartReady(0, 1, 2)
	return f, connect(f, client.Config{Nodes: f.Addrs()})
}

// openStopped opens a copy of the data directory of a node that does not run. The caller closes it.
func openStopped(t *testing.T, dir string) *offline.Node {
	t.Helper()
	n, err := offline.Open(t.Context(), dir, offline.Options{Temp: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	return n
}
