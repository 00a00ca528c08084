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
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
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

	// These two must stay. So they show that the search can read the files.
	keptValue marker = "value that nobody deletes"
	lastValue marker = "value that was written after the vacuum"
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
// It cannot wait for a day, so its cluster begins with an idempotency record that is about to expire. The tests in
// internal/test/wholetest/erasure_test.go have the real wait, in virtual time.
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
			e.vacuumNow()
			e.vacuum()
			e.vacuumStandby() // while the archive still has the values
			e.expireArchive()
			e.wantOtherData(e.Fleet)
		})
	}
}

// erasure is a cluster with an archive and a standby.
type erasure struct {
	*fleet.Fleet
	client   *client.Client
	others   []string // keys that must stay, one in each partition
	archiver *fleet.Archiver
	standby  *fleet.Fleet
	follower *fleet.Archiver
}

func startErasure(t *testing.T, nodes, replicas int) *erasure {
	const partitions = 8
	f := fleet.New(t, nodes)
	f.Extra = []string{"--partitions", fmt.Sprint(partitions), "--replicas", fmt.Sprint(replicas)}
	e := &erasure{Fleet: f, client: f.Client(), others: fleet.KeysWithPrefix(t, "other/", partitions)}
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
	f.Ringkv("txn", "--get", "read/once", "--add", "read/count=1", "--idempotency-key", fmt.Sprintf("%x", m), "--json")
	f.Ringkv("delete", "read/once")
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

	// A compaction may or may not drop a version right after its delete. So only now is it certain that the tables have them all.
	e.awaitIn("the tables", writtenMarkers(), e.dirs(datadir.Engine)...)
	e.awaitIn("the archive", writtenMarkers(), e.archiver.Dir)
	e.awaitIn("the standby", writtenMarkers(), e.standby.Nodes[0].Dir)
}

// delete is step 1. It avoids "ringkv touch" and "ringkv journal delete", whose responses the cluster would store for a day.
func (e *erasure) delete() {
	e.shell(e.commandOfGuide("ringkv delete "))
	e.Ringkv("delete", "address/{42}")
	e.Ringkv("delete", "--prefix", "moves/{42}/", "--yes")
	e.Ringkv("put", "comment", "removed")
	e.Ringkv("txn", "--touch", "session=1ms")
}

// wantCopies shows that the deletes have erased nothing.
func (e *erasure) wantCopies() {
	e.awaitIn("the raft logs", erasedMarkers(), e.dirs(datadir.RaftLog)...)
	e.awaitIn("the change logs", writtenMarkers(), e.dirs(datadir.Changes)...)
}

// vacuumNow shows that --now erases the values that no transaction has written or read.
func (e *erasure) vacuumNow() {
	if out := e.Ringkv("vacuum", "--now"); !strings.Contains(out, "may remain in the stored responses") {
		e.T.Errorf("vacuum --now does not say what may remain: %s", out)
	}
	for _, node := range e.Nodes {
		for m, path := range e.search([]marker{plainValue, longValue, overwrittenValue, expiredValue}, node.Dir) {
			e.T.Errorf("after vacuum --now, the %s is in %s", m, path)
		}
	}
}

// vacuum is step 2.
func (e *erasure) vacuum() {
	e.shell(e.commandOfGuide("ringkv vacuum"))
	e.awaitIn("the tables", []marker{keptValue}, e.dirs(datadir.Engine)...)
	for _, node := range e.Nodes {
		e.wantErased(node.Dir)
		for _, m := range erasedMarkers() {
			if m.isIn([]byte(node.Log.String())) {
				e.T.Errorf("%s has logged the %s", node.Name, m)
			}
		}
	}
	if out := e.Ringkv("status"); !completedVacuum.MatchString(out) {
		e.T.Errorf("status does not show the vacuum: %s", out)
	}
	e.archiver.AwaitMoment(e.client)
	if log := e.archiver.Log.String(); strings.Contains(log, "no longer has the changes") {
		e.T.Errorf("the archive has a gap:\n%s", log)
	}
}

var completedVacuum = regexp.MustCompile(`(?m)^vacuum: started \S+Z, completed \S+Z$`)

// vacuumStandby is step 2 on the standby. It then promotes the standby in order to read its keys.
func (e *erasure) vacuumStandby() {
	e.Ringkv("put", "last", lastValue.text())
	dir := e.standby.Nodes[0].Dir
	e.awaitIn("the standby", []marker{lastValue}, dir)
	if out := e.standby.Ringkv("vacuum"); !strings.Contains(out, "the loaded restore point was") {
		e.T.Errorf("the vacuum of the standby names no restore point: %s", out)
	}
	e.awaitIn("the standby's tables", []marker{keptValue}, datadir.Engine(dir))
	e.wantErased(dir)
	e.follower.End(syscall.SIGTERM)
	e.archiver.Must(e.standby, "standby", "promote", e.archiver.Target, "--yes")
	e.wantOtherData(e.standby)
}

// expireArchive is step 3, with seconds in place of days.
func (e *erasure) expireArchive() {
	e.archiver.End(syscall.SIGTERM)
	e.archiver.Flags = append(e.archiver.Flags, "--keep", "0s", "--full-every", "1s")
	e.archiver.Start()
	e.Eventually("the archive loses the values", func() bool { return len(e.search(erasedMarkers(), e.archiver.Dir)) == 0 })
	e.archiver.End(syscall.SIGTERM)
	e.awaitIn("the archive", []marker{keptValue}, e.archiver.Dir)
	e.wantErased(e.archiver.Dir)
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

// shell runs a line, and requires that it succeeds.
func (e *erasure) shell(line string) {
	env := append(e.Command(e.T.Context(), e.Nodes).Env, "PATH="+filepath.Dir(fleet.Binary(e.T))+":"+os.Getenv("PATH"))
	m := manualCluster{dir: e.T.TempDir(), env: env}
	if out, exitCode := m.shell(e.T, line, nil); exitCode != 0 {
		e.T.Fatalf("$ %s ended with %d, and printed\n%s", line, exitCode, out)
	}
}

// dirs returns a part of the data directory of each node.
func (e *erasure) dirs(part func(string) string) (dirs []string) {
	for _, node := range e.Nodes {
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
