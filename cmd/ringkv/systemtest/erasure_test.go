package systemtest

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/datadir"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/tier"
	"github.com/ringkv/ringkv/storage/command"
)

const erasureGuide = "docs/erasure.md"

// A marker is data that the test looks for in files. Its name says how it gets into the cluster.
type marker string

const (
	plainValue       marker = "value of a put"
	longValue        marker = "value in chunks"
	twoPhaseValue    marker = "value of a two-phase commit"
	overwrittenValue marker = "overwritten value"
	expiredValue     marker = "expired value"
	includedValue    marker = "value that a journal has included"
	keyName          marker = "name of a key"
	oldResponse      marker = "response that was stored a day ago"

	// These two must stay. So they show that the search can read the files of the new nodes.
	keptValue   marker = "value that nobody deletes"
	newResponse marker = "response that was stored just now"
)

// writtenMarkers returns the markers to erase that are written as keys or values.
func writtenMarkers() []marker {
	return []marker{plainValue, longValue, twoPhaseValue, overwrittenValue, expiredValue, includedValue, keyName}
}

func erasedMarkers() []marker { return append(writtenMarkers(), oldResponse) }

func (m marker) text() string { return fmt.Sprintf("%x", sha256.Sum256([]byte(m))) }

// isIn reports whether data has any quarter of the marker. A table omits the prefix that a key shares with another, and cuts long values.
func (m marker) isIn(data []byte) bool {
	for part := range slices.Chunk([]byte(m.text()), 16) {
		if bytes.Contains(data, part) {
			return true
		}
	}
	return false
}

// TestErasure follows the guide, and then finds the erased data in no file of a node, of the archive or of the standby.
//
// It cannot wait for a day, so its cluster begins with an idempotency record that is about to expire. TestErasureAfterADay in
// internal/test/wholetest has the real wait, in virtual time.
func TestErasure(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	for _, shape := range []struct{ nodes, replicas int }{{3, 3}, {1, 3}, {1, 1}} {
		t.Run(fmt.Sprintf("nodes=%d,replicas=%d", shape.nodes, shape.replicas), func(t *testing.T) {
			t.Parallel()
			e := startErasure(t, shape.nodes, shape.replicas)
			e.write()
			e.delete()
			e.wantCopies()
			e.awaitExpiry()
			e.emptyEachNode()
			e.replaceStandby() // while the archive still has the values
			e.expireArchive()
			e.wantOtherData(e.Fleet)
		})
	}
}

// erasure is a cluster with an archive and a standby. The last node of the fleet is the spare.
type erasure struct {
	*fleet.Fleet
	client   *client.Client
	old      []*fleet.Node
	others   []string // keys that must stay, one in each partition
	archiver *fleet.Archiver
	standby  *fleet.Fleet
	follower *fleet.Archiver
}

func startErasure(t *testing.T, nodes, replicas int) *erasure {
	const partitions = 8
	f := fleet.New(t, nodes+1)
	f.Extra = []string{"--partitions", fmt.Sprint(partitions), "--replicas", fmt.Sprint(replicas)}
	e := &erasure{Fleet: f, client: f.Client(), old: f.Nodes[:nodes], others: fleet.KeysWithPrefix(t, "other/", partitions)}
	t.Cleanup(func() { _ = e.client.Close() })
	for i := range nodes {
		e.join(i)
	}
	f.Ringkv("restore", backupWithOldResponse(t))
	dir := t.TempDir()
	e.archiver = f.NewArchiver(dir, dir, "--interval", "200ms")
	e.archiver.Start()
	e.archiver.AwaitMoment(e.client)
	e.startStandby()
	return e
}

// join starts a node, and waits until it has its replicas.
func (e *erasure) join(i int) {
	e.StartReady(i)
	e.Eventually(e.Nodes[i].Name+" is active", func() bool {
		cluster, err := e.client.Cluster(e.T.Context())
		return err == nil && slices.ContainsFunc(cluster.Nodes, func(n api.Node) bool {
			return n.Name == e.Nodes[i].Name && n.State == api.NodeActive
		})
	})
}

// startStandby sets up a standby with an empty data directory, and waits until it is ready.
func (e *erasure) startStandby() {
	e.standby, _ = fleet.StartCluster(e.T, 1, "--partitions", "2", "--replicas", "1")
	e.follower = e.archiver.NewFollower(e.standby)
	e.follower.Start()
	e.Eventually("the standby is ready", func() bool {
		return strings.Contains(e.standby.Ringkv("status"), "This standby is ready to take over.")
	})
}

// storeResponse leaves a marker in no key, but in the response for an idempotency key.
func storeResponse(f *fleet.Fleet, m marker) {
	f.Ringkv("put", "read/once", m.text())
	readOnce(f, m)
	f.Ringkv("delete", "read/once")
}

func readOnce(f *fleet.Fleet, m marker) string {
	return f.Ringkv("txn", "--get", "read/once", "--add", "read/count=1", "--idempotency-key", fmt.Sprintf("%x", m), "--json")
}

// backupWithOldResponse returns a backup as it would be taken 10 s before the response with oldResponse expires.
func backupWithOldResponse(t *testing.T) string {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	f, _ := fleet.StartCluster(t, 1, "--partitions", "1")
	storeResponse(f, oldResponse)
	header, records, err := decodeBackup(takeBackup(f))
	must(err)
	f.Nodes[0].Kill()

	var aged []byte
	must(command.VisitRestored(records, func(r *command.RestoredRecord) error {
		if r.Response != nil {
			r.Response.TTL = 10_000
			aged = command.AppendRestoredResponse(aged, r.Response)
		}
		return nil
	}))
	compressor, err := backupfile.NewCompressor()
	must(err)
	var file bytes.Buffer
	w, err := backupfile.NewWriter(&file, header)
	must(err)
	must(w.Write(&backupfile.Records{Responses: 1, Compressed: compressor.Compress(aged)}))
	must(w.Close(0, nil))
	path := filepath.Join(t.TempDir(), "aged.backup")
	must(os.WriteFile(path, file.Bytes(), 0o600))
	return path
}

// write stores all markers, and waits until the tables, the archive and the standby have them.
func (e *erasure) write() {
	for _, key := range e.others {
		e.Ringkv("put", key, keptValue.text())
	}
	e.Ringkv("put", "person/42/phone", plainValue.text())
	e.Ringkv("put", "person/42/photo", strings.Repeat(longValue.text(), 600))
	e.Ringkv("put", "person/42/mail/"+keyName.text(), "")
	e.Ringkv("put", "comment", overwrittenValue.text())
	e.Ringkv("put", "session", expiredValue.text())
	e.Ringkv("txn", "--put", `address/{42}="`+includedValue.text()+`"`, "--append-json", "moves/{42}={}", "--include", "to=address/{42}")
	twoPhase := []string{"txn", "--protocol", "2pc"}
	for _, key := range fleet.KeysWithPrefix(e.T, "person/42/card/", len(e.others)) {
		twoPhase = append(twoPhase, "--put", key+"="+twoPhaseValue.text())
	}
	if out := e.Ringkv(twoPhase...); !strings.Contains(out, "2pc") {
		e.T.Fatalf("the commit did not have two phases: %s", out)
	}
	storeResponse(e.Fleet, newResponse)

	// A compaction may or may not drop a version right after its delete. So only now is it certain that the tables have them all.
	e.awaitIn("the tables", writtenMarkers(), e.oldDirs(datadir.Engine)...)
	e.awaitIn("the archive", writtenMarkers(), e.archiver.Dir)
	e.awaitIn("the standby", writtenMarkers(), e.standby.Nodes[0].Dir)
}

// delete is step 1.
func (e *erasure) delete() {
	e.shell(e.commandOfGuide("ringkv delete "))
	e.Ringkv("delete", "address/{42}")
	e.Ringkv("journal", "delete", "moves/{42}", "--no-consumers", "--yes")
	e.Ringkv("put", "comment", "removed")
	e.Ringkv("touch", "session", "--ttl", "1ms")
}

// wantCopies shows that the deletes have erased nothing.
func (e *erasure) wantCopies() {
	e.awaitIn("the raft logs", erasedMarkers(), e.oldDirs(datadir.RaftLog)...)
	e.awaitIn("the change logs", writtenMarkers(), e.oldDirs(datadir.Changes)...)
	e.awaitIn("the tables", []marker{newResponse}, e.oldDirs(datadir.Engine)...)
	if out := readOnce(e.Fleet, newResponse); !newResponse.isIn([]byte(out)) {
		e.T.Errorf("the stored response lacks the deleted value: %s", out)
	}
}

var unpurgedKeys = regexp.MustCompile(`(?m)^ringkv_partition_unpurged_keys\S* [1-9]`)

// awaitExpiry stands for step 2. A backup has the idempotency records, but not the expired keys that are still to be purged.
func (e *erasure) awaitExpiry() {
	e.Eventually("the key and the old response expire", func() bool {
		_, records, err := decodeBackup(takeBackup(e.Fleet))
		if err != nil {
			e.T.Fatal(err)
		}
		return !expiredValue.isIn(records) && !oldResponse.isIn(records)
	})
	for _, node := range e.old {
		e.Eventually("the expired key is purged", func() bool { return !unpurgedKeys.MatchString(node.Metrics()) })
	}
	e.archiver.AwaitMoment(e.client)
}

// emptyEachNode is step 3.
func (e *erasure) emptyEachNode() {
	spare := e.Nodes[len(e.old)]
	e.join(len(e.old))
	for i, node := range e.old {
		e.shell(e.commandOfGuide("ringkv remove "), "name="+node.Name)
		<-node.Exited()
		e.shell(e.commandOfGuide("rm -r "), "dir="+node.Dir)
		node.Join = spare.Gossip
		e.join(i)
	}
	e.Ringkv("remove", spare.Name)
	<-spare.Exited()

	// The new response has come along, which is why step 2 waits.
	e.awaitIn("the new tables", []marker{keptValue, newResponse}, e.oldDirs(datadir.Engine)...)
	for _, node := range e.Nodes {
		e.wantErased(node.Dir)
		for _, m := range erasedMarkers() {
			if m.isIn([]byte(node.Log.String())) {
				e.T.Errorf("%s has logged the %s", node.Name, m)
			}
		}
	}
}

// expireArchive is step 4, with seconds in place of days.
func (e *erasure) expireArchive() {
	e.archiver.End(syscall.SIGTERM)
	e.archiver.Flags = append(e.archiver.Flags, "--keep", "0s", "--full-every", "1s")
	e.archiver.Start()
	e.Eventually("the archive loses the values", func() bool { return len(e.search(erasedMarkers(), e.archiver.Dir)) == 0 })
	e.archiver.End(syscall.SIGTERM)
	e.awaitIn("the archive", []marker{keptValue}, e.archiver.Dir)
	e.wantErased(e.archiver.Dir)
}

// replaceStandby is step 5. It promotes the new standby in order to read its keys.
func (e *erasure) replaceStandby() {
	old, follower := e.standby.Nodes[0], e.follower
	e.startStandby()
	follower.End(syscall.SIGTERM)
	old.Kill()
	e.awaitIn("the old standby", writtenMarkers(), old.Dir)
	e.archiver.Must(e.standby, "standby", "promote", e.archiver.Target, "--yes")
	e.wantOtherData(e.standby)
	e.awaitIn("the new standby", []marker{keptValue}, datadir.Engine(e.standby.Nodes[0].Dir))
	e.wantErased(e.standby.Nodes[0].Dir)
}

func (e *erasure) wantOtherData(f *fleet.Fleet) {
	for _, key := range e.others {
		if got := strings.TrimSpace(f.Ringkv("get", key)); got != keptValue.text() {
			e.T.Errorf("%s is %q", key, got)
		}
	}
	if got := strings.TrimSpace(f.Ringkv("get", "comment")); got != "removed" {
		e.T.Errorf("the overwritten key is %q", got)
	}
}

// commandOfGuide returns the line of a block of code in the guide that begins with start.
func (e *erasure) commandOfGuide(start string) string {
	for line := range strings.Lines(readFile(e.T, erasureGuide)) {
		if line = strings.TrimLeft(line, " $"); strings.HasPrefix(line, start) {
			return line
		}
	}
	e.T.Fatalf("%s has no command %q", erasureGuide, start)
	return ""
}

// shell runs a line with further variables, and requires that it succeeds.
func (e *erasure) shell(line string, variables ...string) {
	env := append(e.Command(e.T.Context(), e.Nodes).Env, "PATH="+filepath.Dir(fleet.Binary(e.T))+":"+os.Getenv("PATH"))
	m := manualCluster{dir: e.T.TempDir(), env: append(env, variables...)}
	if out, exitCode := m.shell(e.T, line, nil); exitCode != 0 {
		e.T.Fatalf("$ %s ended with %d, and printed\n%s", line, exitCode, out)
	}
}

// oldDirs returns a part of the data directory of each node but the spare.
func (e *erasure) oldDirs(part func(string) string) (dirs []string) {
	for _, node := range e.old {
		dirs = append(dirs, part(node.Dir))
	}
	return dirs
}

// awaitIn waits until each marker is in a file below each of dirs.
func (e *erasure) awaitIn(place string, markers []marker, dirs ...string) {
	e.T.Helper()
	for _, dir := range dirs {
		e.Eventually(fmt.Sprintf("%q are in %s", markers, place), func() bool { return len(e.search(markers, dir)) == len(markers) })
	}
}

func (e *erasure) wantErased(dir string) {
	e.T.Helper()
	for m, path := range e.search(erasedMarkers(), dir) {
		e.T.Errorf("the %s is in %s", m, path)
	}
}

// search returns a file below dir for each of the markers that it finds. It decompresses backups and files of changes. Nothing else is
// compressed: an engine compresses its tables only from 2 GiB on.
func (e *erasure) search(markers []marker, dir string) map[marker]string {
	for {
		found := make(map[marker]string)
		err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			data, err := os.ReadFile(path)
			_, records, _ := decodeBackup(data) // most files are no backups, and the archiver may be writing this one
			for _, m := range markers {
				if m.isIn(data) || m.isIn(records) {
					found[m] = path
				}
			}
			return err
		})
		if err == nil {
			return found
		}
		// If a file has gone meanwhile, its contents may be in a new one.
		if _, missing := os.Stat(dir); missing != nil || !errors.Is(err, fs.ErrNotExist) {
			e.T.Fatal(err)
		}
	}
}

func takeBackup(f *fleet.Fleet) []byte {
	path := filepath.Join(f.T.TempDir(), "backup")
	f.Ringkv("backup", path)
	file, err := os.ReadFile(path)
	if err != nil {
		f.T.Fatal(err)
	}
	return file
}

// decodeBackup returns the records of a backup or of a file of changes. With an error it returns those before it.
func decodeBackup(file []byte) (header backupfile.Header, records []byte, err error) {
	r, err := backupfile.NewArchiveReader(bytes.NewReader(file))
	if err != nil {
		return header, nil, err
	}
	defer r.Close()
	for {
		block, err := r.Next()
		if errors.Is(err, io.EOF) {
			return r.Header, records, nil
		}
		if err != nil {
			return r.Header, records, err
		}
		records = append(records, block...)
	}
}
