package badgerdb

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/dgraph-io/ristretto/v2/z"

	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	diskDir = "/engine"
	// faultValueBytes lets ten entries fill a block.
	faultValueBytes = 360
	// unreadable stands for the value of a key whose get returns engine.ErrCorrupt.
	unreadable = '?'
	absent     = '-'
	// The keys in [firstDamaged, endDamaged) are in the block that trial.damage destroys.
	firstDamaged, endDamaged = 10, 20
)

var errInjected = errors.New("injected failure")

// picture is what a caller sees of the keys. A value is one letter, repeated.
type picture struct {
	values [lossKeys]byte
	inLoss [lossKeys]bool
}

func (p picture) String() string {
	s := slices.Clone(p.values[:])
	for n, lost := range p.inLoss {
		if lost {
			s = fmt.Appendf(s, " %d", n)
		}
	}
	return string(s)
}

// with returns the picture in which the keys in [start, end) have a value.
func (p picture) with(start, end int, value byte) picture {
	for n := start; n < end; n++ {
		p.values[n] = value
	}
	return p
}

// withLoss returns the picture in which the keys in [start, end) are in a lost range, or are not.
func (p picture) withLoss(start, end int, lost bool) picture {
	for n := start; n < end; n++ {
		p.inLoss[n] = lost
	}
	return p
}

func (p picture) lose(start, end int) picture {
	return p.with(start, end, unreadable).withLoss(start, end, true)
}

func writesOf(start, end int, value byte) (writes []engine.Write) {
	for n := start; n < end; n++ {
		w := engine.Write{Key: []byte(modelKey(n)), Deleted: value == absent}
		if !w.Deleted {
			w.Value = []byte(strings.Repeat(string(value), faultValueBytes))
		}
		writes = append(writes, w)
	}
	return writes
}

// operation is a call of the engine in which the tests cut the power and fail the file system.
type operation struct {
	name    string
	prepare func(*trial)          // gets an open engine, and runs without faults
	run     func(*trial) error    // is repeated after a failure, unless undo is set
	undo    func(*trial) error    // restores the picture from before run
	effect  func(picture) picture // of run; nil if callers see none
	syncs   bool                  // run names the last commit in the state file
	erases  string                // values that no file has after run
}

// trial is one life of an engine on a disk, and what the engine has promised so far.
type trial struct {
	*Engine // nil while it is closed
	t       *testing.T
	disk    *testDisk
	rng     *rand.Rand
	seed    maphash.Seed
	checked map[uint64]picture // what Open has found in images, by their hashes; shared by the trials of a test
	story   string             // the faults so far

	allowed []picture // a crash leaves one of them
	synced  uint64    // the state file names at least this commit
	damaged bool      // Open may have to salvage
	aside   []byte    // the damaged table, which must be in asideDir once it is replaced
	upgrade bool      // the engine is upgraded after Open, compresses, and verifies only its newest tables at Open
	noLinks bool      // it has to be copied there
}

func (tr *trial) must(err error) {
	if tr.t.Helper(); err != nil {
		tr.t.Fatalf("%s: %v", tr.story, err)
	}
}

// on returns a trial with the same promises, and a closed engine on another disk.
func (tr *trial) on(d *testDisk, fault string) *trial {
	next := *tr
	next.Engine, next.disk, next.story = nil, d, tr.story+"; "+fault
	return &next
}

// open opens an engine that merges only in Compact, so that the calls of the disk have a fixed order.
func (tr *trial) open() (err error) {
	c := quiet(diskDir)
	c.Salvage, c.Aside = tr.damaged, asideDir
	if tr.upgrade {
		c.CheckBytes = 2000
	}
	var fs fileSystem = tr.disk
	if tr.noLinks {
		fs = noLinks{fs}
	}
	p := policy{tableBytes: 1500, levelZeroTables: 100, levelZeroBytes: 1 << 20, baseLevelBytes: 1 << 20}
	tr.Engine, err = open(c, fs, p, func(string) (int64, error) { return 1 << 40, nil })
	if err == nil {
		tr.tree.builders.Return(z.NewAllocator(32<<10, "")) // most of the tests' time would go into clearing a builder's 8 MiB
		tr.Started()
	}
	if err == nil && tr.upgrade {
		err = tr.upgradeAndCompress()
	}
	return err
}

func (tr *trial) close() (err error) {
	if tr.Engine != nil {
		err, tr.Engine = tr.Close(), nil
	}
	return err
}

// write commits a value for the keys in [start, end), without faults.
func (tr *trial) write(start, end int, value byte) {
	tr.must(tr.WriteAll(writesOf(start, end, value)))
	tr.allowed = []picture{tr.allowed[0].with(start, end, value)}
}

func (tr *trial) recordLost(start, end int) {
	tr.must(tr.RecordLost(keyRange(start, end)))
	tr.allowed = []picture{tr.allowed[0].lose(start, end)}
}

// damage overwrites all keys, and flips two bits in the second block of their table.
func (tr *trial) damage() {
	tr.write(0, lossKeys, 'd')
	table := tr.tables()[0]
	contents := tr.change(table, func(b []byte) { b[blockBytes+100] ^= 3 })
	table.markDamaged()
	tr.damaged, tr.aside, tr.allowed = true, contents, []picture{tr.allowed[0].lose(firstDamaged, endDamaged)}
}

// loseSector overwrites all keys, and zeroes the first sector of their table, which reaches into its second block.
func (tr *trial) loseSector() {
	tr.write(0, lossKeys, 'd')
	table := tr.tables()[0]
	contents := tr.change(table, func(b []byte) { rot.Sector.Apply(b, 0) })
	table.markDamaged()
	tr.damaged, tr.aside, tr.allowed = true, contents, []picture{tr.allowed[0].lose(0, endDamaged)}
}

// change overwrites the file of a table, and returns its new contents.
func (tr *trial) change(table *tableFile, edit func(b []byte)) []byte {
	contents := table.contents()
	edit(contents)
	f, err := tr.disk.Open(table.path)
	tr.must(err)
	_, err = f.WriteAt(contents, 0)
	tr.must(errors.Join(err, f.Sync(), f.Close()))
	return contents
}

func (tr *trial) damageWithoutLinks() {
	tr.noLinks = true
	tr.must(errors.Join(tr.close(), tr.open()))
	tr.damage()
}

// expectSetAside checks that the damaged table, if there was one, is set aside.
func (tr *trial) expectSetAside() {
	for name, path := range tr.disk.names {
		if inDir(name, asideDir) && strings.HasSuffix(name, tableSuffix) && bytes.Equal(tr.disk.contents.Content(path), tr.aside) {
			return
		}
	}
	if tr.aside != nil {
		tr.t.Fatalf("%s: the damaged table is gone: %v", tr.story, tr.disk.names)
	}
}

// expectErased checks that no power cut leaves a file with one of these values, or with a key that is absent.
func (tr *trial) expectErased(values string) {
	if values == "" {
		return
	}
	var erased []string
	for _, value := range values {
		erased = append(erased, strings.Repeat(string(value), faultValueBytes))
	}
	for n, value := range tr.allowed[0].values {
		if value == absent {
			erased = append(erased, modelKey(n))
		}
	}
	tr.disk.powerCuts(tr.rng, func(how string, files image) {
		for name, contents := range files {
			found := string(readable(tr.t, name, contents))
			if i := slices.IndexFunc(erased, func(s string) bool { return strings.Contains(found, s) }); i >= 0 {
				tr.t.Fatalf("%s; %s: %s has %.10s", tr.story, how, name, erased[i])
			}
		}
	})
}

// look returns what the open engine shows.
func (tr *trial) look() (p picture) {
	v, lost := tr.View(), tr.Lost()
	defer v.Close()
	for n := range lossKeys {
		key := []byte(modelKey(n))
		p.inLoss[n] = slices.ContainsFunc(lost, func(r engine.KeyRange) bool { return r.Contains(key) })
		switch value, err := v.Get(key); {
		case errors.Is(err, engine.ErrNotFound):
			p.values[n] = absent
		case errors.Is(err, engine.ErrCorrupt):
			p.values[n] = unreadable
		case err != nil || len(value) != faultValueBytes:
			tr.t.Fatalf("%s: get %d: %d bytes, %v", tr.story, n, len(value), err)
		default:
			p.values[n] = value[0]
		}
	}
	return p
}

func (tr *trial) expect(got picture) {
	if !slices.Contains(tr.allowed, got) {
		tr.t.Fatalf("%s: values and keys in lost ranges:\n%q, want one of\n%q", tr.story, got, tr.allowed)
	}
}

// cutPower checks what Open finds after a power cut at this moment. The trial goes on as if there had been none.
func (tr *trial) cutPower(when string) {
	tr.disk.powerCuts(tr.rng, func(how string, files image) {
		var h maphash.Hash
		h.SetSeed(tr.seed)
		for _, name := range slices.Sorted(maps.Keys(files)) {
			_, _ = fmt.Fprintln(&h, name, len(files[name]), maphash.Bytes(tr.seed, files[name]))
		}
		after := tr.on(newDisk(image{stateName: files[stateName]}), "power cut "+when+", "+how)
		if st, _, err := readState(after.disk, diskDir); st.commit < tr.synced {
			tr.t.Fatalf("%s: the state file names commit %d, want %d: %v", after.story, st.commit, tr.synced, err)
		}
		got, known := tr.checked[h.Sum64()]
		if !known {
			after.disk = newDisk(files)
			after.must(after.open())
			after.expectSetAside()
			got = after.look()
			after.must(after.close())
			tr.checked[h.Sum64()] = got
		}
		after.expect(got)
	})
}

// kill checks a restart after kill -9 at this moment, with a power cut at each call of Open. What that Open finds must be durable.
func (tr *trial) kill(when string) {
	after := tr.on(tr.disk.killed(), "kill "+when)
	after.must(after.atEachChange(after.cutPower, after.open))
	got := after.look()
	after.expect(got)
	after.allowed, after.synced = []picture{got}, after.lastCommit
	after.cutPower("after Open")
	after.must(after.close())
}

// atEachChange runs fn, and calls check before each call that changes the disk.
func (tr *trial) atEachChange(check func(when string), fn func() error) error {
	tr.disk.before = func(op memfs.Op, name string) error {
		if !slices.Contains([]memfs.Op{memfs.OpOpen, memfs.OpRead, memfs.OpList, opClose, opLock, opMkdir}, op) {
			check(fmt.Sprintf("before %s of %s", op, name))
		}
		return nil
	}
	defer func() { tr.disk.before = nil }()
	return fn()
}

// begin prepares an operation on a copy of the trial's disk. It returns the pictures before and after the operation.
func (tr *trial) begin(op *operation) (_ *trial, before, after picture) {
	tr = tr.on(tr.disk.killed(), op.name)
	if tr.must(tr.open()); op.prepare != nil {
		op.prepare(tr)
	}
	before, after = tr.allowed[0], tr.allowed[0]
	if op.effect != nil {
		after = op.effect(before)
	}
	tr.allowed = []picture{before, after}
	return tr, before, after
}

// end checks that the result of an operation is durable, and that the engine can go on from there.
func (tr *trial) end(op *operation, commit uint64, want picture) {
	if tr.allowed = []picture{want}; op.syncs {
		tr.synced = commit
	}
	tr.cutPower("after it")
	tr.expectErased(op.erases)
	if tr.Engine == nil {
		tr.must(tr.open())
	}
	tr.expect(tr.look())
	tr.write(0, 4, 'z')
	tr.cutPower("after the next commit")
	tr.must(tr.close())
}

func (tr *trial) commitNumber() uint64 {
	if tr.Engine == nil {
		return 0
	}
	return tr.lastCommit
}

// forEachOperation runs test for each operation. The disk of the trial has tables on the last level, and two on level 0 that overwrite and
// delete some of their keys.
func forEachOperation(t *testing.T, test func(*trial, *operation)) {
	t.Run("first format", func(t *testing.T) {
		runOperations(t, false, test, slices.Concat(writerOperations(), lossOperations(), openOperations()))
	})
	t.Run("upgraded", func(t *testing.T) {
		tier.Long(t)
		// The others do not touch the manifest, or only as these do.
		names := []string{
			"commit", "Close", "refresh", "merge", "move", "Salvage", "Open after a crash", "Open that salvages", "Open that salvages twice",
			"Salvage of a sector", "Vacuum",
		}
		all := slices.Concat(writerOperations(), lossOperations(), openOperations())
		all = slices.DeleteFunc(all, func(op operation) bool { return !slices.Contains(names, op.name) })
		runOperations(t, true, test, append(all, manifestRewrite()))
	})
}

func runOperations(t *testing.T, upgrade bool, test func(*trial, *operation), operations []operation) {
	base := trial{t: t, disk: newDisk(nil), seed: maphash.MakeSeed(), allowed: []picture{picture{}.with(0, lossKeys, absent)}, upgrade: upgrade}
	base.must(base.open())
	base.write(0, lossKeys, 'a')
	base.must(base.Compact())
	if n := len(base.tables()); n <= stepTables {
		t.Fatalf("a merge replaces %d tables in one step", n)
	}
	base.write(2, 9, 'b')
	base.write(7, 22, absent)
	base.must(base.close())
	for _, op := range operations {
		t.Run(op.name, func(t *testing.T) {
			tr := base
			tr.t, tr.rng, tr.checked, tr.story = t, rand.New(rand.NewPCG(1, 2)), make(map[uint64]picture), "start"
			test(&tr, &op)
			t.Logf("opened %d different images", len(tr.checked))
		})
	}
}

// TestPowerCutAtEveryCall cuts the power, and kills the process, before each call that changes the disk. Open must then show the keys and
// the lost ranges as they were before the operation or after it. Once the operation has returned, it must show the latter.
func TestPowerCutAtEveryCall(t *testing.T) {
	tier.NoRace(t)
	forEachOperation(t, func(base *trial, op *operation) {
		tr, _, after := base.begin(op)
		commit := tr.commitNumber()
		crash := func(when string) {
			tr.cutPower(when)
			tr.kill(when)
		}
		tr.must(tr.atEachChange(crash, func() error { return op.run(tr) }))
		tr.end(op, commit, after)
	})
}

// TestFailureOfEveryCall fails each call of the file system in turn, and then cuts the power. It also goes on without the power cut, and
// repeats or undoes the operation. That must succeed, in a new engine if the old one has failed.
func TestFailureOfEveryCall(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	forEachOperation(t, func(base *trial, op *operation) {
		for n := 0; failCall(base, op, n); {
			n++
		}
	})
}

// failCall fails the call with number n in an operation. It returns false if the operation makes fewer calls.
func failCall(base *trial, op *operation, n int) (failed bool) {
	tr, before, want := base.begin(op)
	commit, wasOpen, calls, mustReport := tr.commitNumber(), tr.Engine != nil, 0, false
	tr.disk.before = func(call memfs.Op, name string) error {
		if calls++; calls != n+1 {
			return nil
		}
		tr.story += fmt.Sprintf("; call %d fails: %s of %s", n, call, name)
		// Reads of tables are repeated, a copy replaces a link, and the next Open removes a replaced table.
		mustReport = !slices.Contains([]memfs.Op{memfs.OpOpen, memfs.OpRead, opClose, opLink}, call) &&
			(call != memfs.OpRemove || !strings.HasSuffix(name, tableSuffix))
		return errInjected
	}
	err := op.run(tr)
	if tr.disk.before = nil; (err != nil || mustReport) && !errors.Is(err, errInjected) {
		tr.t.Fatalf("%s: the operation returns %v", tr.story, err)
	}
	if err != nil {
		tr.cutPower("after the failure")
		again := op.run
		if op.undo != nil {
			again, want = op.undo, before
		}
		tr.recoverFromFailure(wasOpen)
		tr.must(again(tr))
	}
	tr.end(op, commit, want)
	return calls > n
}

// recoverFromFailure checks the engine after a failed operation, and opens it again if the operation cannot be repeated otherwise.
func (tr *trial) recoverFromFailure(wasOpen bool) {
	if tr.Engine != nil && !tr.damaged { // a damaged table fails more reads than its lost range does
		tr.expect(tr.look())
	}
	if tr.Engine != nil && tr.usable() != nil {
		if err := tr.WriteAll(writesOf(0, 4, 'x')); !errors.Is(err, engine.ErrFailed) {
			tr.t.Fatalf("%s: a commit of the failed engine returns %v", tr.story, err)
		}
		tr.must(tr.close())
	}
	if tr.Engine == nil && wasOpen {
		tr.must(tr.open())
	}
}

// TestRepairOfLogsIsDurable: Badger replays the logs of an older build on the real file system, so the tests above have none. Before that,
// Open writes the last commit that it has found in them to the state file. The logs must then stay as they are.
func TestRepairOfLogsIsDurable(t *testing.T) {
	d := newDisk(image{"1.mem": nil, "2.mem": []byte("whole, torn"), "3.mem": []byte("after the end")})
	f, err := d.Open("1.mem")
	must(t, err)
	_, err = f.WriteAt([]byte("unsynced"), 0)
	must(t, errors.Join(err, f.Close()))
	files := dirFiles{fs: d, dir: diskDir}
	must(t, files.repair(&logsResult{keep: []string{"1.mem", "2.mem"}, tornPath: "2.mem", tornAt: 5, drop: []string{"3.mem"}}))
	d.powerCuts(rand.New(rand.NewPCG(1, 2)), func(how string, got image) {
		if len(got) != 2 || string(got["1.mem"]) != "unsynced" || string(got["2.mem"]) != "whole" {
			t.Errorf("%s: %q", how, got)
		}
	})
}
