package transfer

import (
	"errors"
	"os"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/ring"
)

// The partition has 4 MiB, so it needs about 8.5 MiB while it is installed. The file alone would fit in each case.
func TestSnapshotNeedsRoomForItsInstallation(t *testing.T) {
	const reserve = 64 << 20
	e, free := filledEngine(t), int64(reserve+6<<20)
	disk, err := diskspace.New("", reserve, func(string) (int64, error) { return free, nil })
	if err != nil {
		t.Fatal(err)
	}
	files := NewDir(t.TempDir(), disk.Usage)
	tr := New(Config{Files: files, Disk: disk})
	receive := func() (File, error) {
		body, closed := testTransfer(t).stream(testPartition, e.View())
		defer func() { _ = body.Close(); <-closed }()
		f, _, err := files.receive(t.Context(), testPartition, body, 0)
		return f, err
	}

	if _, err := receive(); !errors.Is(err, diskspace.ErrFull) || errors.Is(err, errBusy) {
		t.Errorf("with 6 MiB: %v", err)
	}
	if left, err := os.ReadDir(files.path); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
	if lack := tr.Lacks()[testPartition]; lack < 2<<20 || lack > 3<<20 {
		t.Errorf("with 6 MiB it lacks %d bytes", lack)
	}
	if _, _, err := tr.Fetch(t.Context(), testPartition, 2); !errors.Is(err, diskspace.ErrFull) { // asks no node
		t.Errorf("fetch it again: %v", err)
	}

	files.stored = func(ring.PartitionID) int64 { return 4 << 20 }
	repair, err := receive()
	if err != nil {
		t.Errorf("with 6 MiB, for a replica that has its data: %v", err)
	}
	repair.Remove()
	files.stored = nil

	free = reserve + 12<<20
	if err := disk.Measure(); err != nil || len(tr.Lacks()) > 0 {
		t.Errorf("with 12 MiB it lacks %v; %v", tr.Lacks(), err)
	}
	first, err := receive()
	if err != nil {
		t.Fatalf("with 12 MiB: %v", err)
	}
	if _, err := receive(); !errors.Is(err, errBusy) {
		t.Errorf("a second one while the first is not installed: %v", err)
	}
	first.Remove()
	if _, err := receive(); err != nil {
		t.Errorf("a second one after the first: %v", err)
	}
}

// The snapshot needs about 8.5 MiB while it is installed, and the disk has room for 12.
func TestSnapshotNeedsRoomForTheEntriesOfItsIndexes(t *testing.T) {
	const reserve, mib, earlier = 64 << 20, 1 << 20, testPartition + 1
	e := filledEngine(t)
	disk, err := diskspace.New("", reserve, func(string) (int64, error) { return reserve + 12*mib, nil })
	if err != nil {
		t.Fatal(err)
	}
	built, pending := make(map[ring.PartitionID]int64), make(map[ring.PartitionID]bool)
	files := NewDir(t.TempDir(), disk.Usage)
	New(Config{Files: files, Disk: disk, Entries: func(p ring.PartitionID) (int64, bool) { return built[p], !pending[p] }})
	want := func(fits bool, p ring.PartitionID, entries int64, when string) {
		t.Helper()
		body, closed := testTransfer(t).stream(testPartition, e.View())
		defer func() { _ = body.Close(); <-closed }()
		f, _, err := files.receive(t.Context(), p, body, entries)
		f.Remove()
		if fits && err != nil || !fits && !errors.Is(err, errNoRoom) {
			t.Errorf("%s: %v", when, err)
		}
	}

	want(false, testPartition, 4*mib, "with too many entries")
	built[testPartition] = 2 * mib
	want(true, testPartition, 4*mib, "with half of them built")
	built[testPartition] = 0

	want(true, earlier, 2*mib, "with few entries")
	pending[earlier] = true
	want(false, testPartition, 2*mib, "before the entries of an earlier snapshot are built")
	built[earlier] = 3 * mib / 2
	want(true, testPartition, 2*mib, "when most of them are")
	built[earlier], pending[earlier] = 0, false
	want(true, testPartition, 2*mib, "after the earlier replica has left")
}
