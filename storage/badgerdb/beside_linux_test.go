package badgerdb_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/ristretto/v2/z"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
)

var (
	loadMB     = flag.Int("load-mb", 5, "TestBesideBadger: MB of keys and values")
	sortedMB   = flag.Int("sorted-mb", 2, "TestBesideBadger: so many of those are loaded first, in the order of their keys")
	valueBytes = flag.Int("value-bytes", 4000, "TestBesideBadger: length of a value")
	cgroupMiB  = flag.Int64("cgroup-mib", 0, "TestBesideBadger: limit of the memory with the page cache; 0: none")
)

// besideChild is the variable that has "ENGINE PHASE DIRECTORY" in a process that TestBesideBadger has started.
const besideChild = "BESIDE_BADGER_CHILD"

// contender is what TestBesideBadger uses of an engine.
type contender interface {
	load(commits iter.Seq[[]engine.Write], sorted bool) error
	get(key []byte) ([]byte, error)
	Close() error
}

type ours struct{ *badgerdb.Engine }

func openOurs(dir string) (contender, error) {
	e, err := badgerdb.Open(badgerdb.Config{Dir: dir, CheckBytes: 16 << 20}) // as a node does
	if err == nil {
		err = e.Raise(feature.LargeEngines)
	}
	return ours{e}, err
}

func (e ours) load(commits iter.Seq[[]engine.Write], _ bool) error {
	for writes := range commits {
		if err := e.WriteAll(writes); err != nil {
			return err
		}
	}
	return nil
}

func (e ours) get(key []byte) ([]byte, error) {
	v := e.View()
	defer v.Close()
	return v.Get(key)
}

type stock struct{ *badger.DB }

func openStock(dir string) (contender, error) {
	db, err := badger.Open(badger.DefaultOptions(dir).WithLoggingLevel(badger.ERROR))
	return stock{db}, err
}

// load waits while level 0 is due for a compaction. Otherwise Badger's heap exceeds 2 GiB.
func (db stock) load(commits iter.Seq[[]engine.Write], sorted bool) (err error) {
	if sorted {
		return db.stream(commits)
	}
	for writes := range commits {
		for db.Levels()[0].NumTables >= db.Opts().NumLevelZeroTables {
			time.Sleep(20 * time.Millisecond)
		}
		b := db.NewWriteBatch()
		for _, w := range writes {
			err = errors.Join(err, b.Set(w.Key, w.Value))
		}
		if err := errors.Join(err, b.Flush()); err != nil {
			return err
		}
	}
	return nil
}

// stream is Badger's bulk load into an empty directory. It writes straight to the last level.
func (db stock) stream(commits iter.Seq[[]engine.Write]) (err error) {
	w := db.NewStreamWriter()
	if err := w.Prepare(); err != nil {
		return err
	}
	buffer := z.NewBuffer(8<<20, "load")
	defer func() { err = errors.Join(err, buffer.Release()) }()
	for writes := range commits {
		buffer.Reset()
		for _, write := range writes {
			badger.KVToBuffer(&pb.KV{Key: write.Key, Value: write.Value, Version: 1}, buffer)
		}
		if err := w.Write(buffer); err != nil {
			return err
		}
	}
	return w.Flush()
}

func (db stock) get(key []byte) (value []byte, err error) {
	err = db.View(func(txn *badger.Txn) error {
		item, err := txn.Get(key)
		if err == nil {
			value, err = item.ValueCopy(nil)
		}
		return err
	})
	return value, err
}

// figure is one row of the result.
type figure struct {
	Name  string
	Value float64
}

// TestBesideBadger loads the same keys into this engine and into a badger.DB with its defaults, one after the other. A second process then
// starts with an empty page cache, and gets random keys. The test prints what all that costs.
func TestBesideBadger(t *testing.T) {
	tier.Long(t)
	if child := strings.SplitN(os.Getenv(besideChild), " ", 3); len(child) == 3 {
		runPhase(t, child[0], child[1], child[2])
		return
	}
	if *sortedMB > *loadMB {
		t.Fatal("-sorted-mb exceeds -load-mb")
	}
	var head string
	var rows []string
	for _, name := range []string{"ringkv", "badger"} {
		t.Run(name, func(t *testing.T) {
			dir, cgroup := filepath.Join(t.TempDir(), "data"), sizetest.NewCgroup(t, *cgroupMiB<<20)
			figures := startPhase(t, cgroup, name, "load", dir)
			figures = append(figures, figure{"bytes on disk for each byte", float64(sizetest.Evict(t, dir)) / 1e6 / float64(*loadMB)})
			head += "\t" + name
			for i, f := range append(figures, startPhase(t, cgroup, name, "read", dir)...) {
				if i == len(rows) {
					rows = append(rows, f.Name)
				}
				rows[i] += fmt.Sprintf("\t%.2f", f.Value)
			}
		})
	}
	w := tabwriter.NewWriter(t.Output(), 0, 0, 3, ' ', 0)
	_, _ = fmt.Fprintf(w, "%d MB, values of %d bytes%s\n%s\n", *loadMB, *valueBytes, head, strings.Join(rows, "\n"))
	_ = w.Flush()
}

// startPhase runs a phase in a process of its own.
func startPhase(t *testing.T, cgroup sizetest.Cgroup, name, phase, dir string) (figures []figure) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), cgroup.Confine(t, os.Args[0]), "-test.run=^TestBesideBadger$", fmt.Sprint("-load-mb=", *loadMB),
		fmt.Sprint("-sorted-mb=", *sortedMB), fmt.Sprint("-value-bytes=", *valueBytes))
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%s %s %s", besideChild, name, phase, dir))
	if *cgroupMiB > 0 {
		cmd.Env = append(cmd.Env, fmt.Sprintf("GOMEMLIMIT=%dMiB", *cgroupMiB*2/3))
	}
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err == nil {
		err = json.NewDecoder(bytes.NewReader(out)).Decode(&figures)
	}
	if err != nil {
		t.Fatalf("%s: %v\n%s", phase, err, out)
	}
	return figures
}

// phase is the work of one process.
type phase struct {
	t *testing.T
	contender
	memory  int64 // the most that was seen
	figures []figure
}

func runPhase(t *testing.T, name, which, dir string) {
	t.Helper()
	p := &phase{t: t}
	sizetest.Value(0, 0) // makes the text
	open := map[string]func(string) (contender, error){"ringkv": openOurs, "badger": openStock}[name]
	took, used := p.measure(func() {
		var err error
		p.contender, err = open(dir)
		p.must(err)
	})
	if which == "load" {
		p.load("sorted load", 0, *sortedMB)
		p.load("random load", *sortedMB, *loadMB)
	} else {
		p.note("start: ms", took.Seconds()*1e3)
		p.note("start: MB read", float64(used.Read)/1e6)
		p.read()
	}
	p.must(p.Close())
	p.note(which+": most memory, MB", float64(p.memory)/1e6)
	p.must(json.NewEncoder(os.Stdout).Encode(p.figures))
}

func keysIn(mb int) int { return int(int64(mb) * 1e6 / int64(len("order/")+16+*valueBytes)) }

// besideKey returns the key number n. The random keys fall between the sorted ones.
func besideKey(n int) []byte {
	if sorted := keysIn(*sortedMB); n < sorted {
		return fmt.Appendf(nil, "order/%016x", math.MaxUint64/uint64(sorted)*uint64(n))
	}
	return fmt.Appendf(nil, "order/%016x", sizetest.Scatter(n+1))
}

// commits returns the keys from first to end in commits of 5 MB, as those of a busy node are.
func (p *phase) commits(first, end int) iter.Seq[[]engine.Write] {
	return func(yield func([]engine.Write) bool) {
		var writes []engine.Write
		for n := first; n < end; n++ {
			writes = append(writes, engine.Write{Key: besideKey(n), Value: sizetest.Value(n, *valueBytes)})
			if len(writes) == 5e6/(*valueBytes+engine.WriteOverhead) || n == end-1 {
				if p.usage(); !yield(writes) {
					return
				}
				writes = writes[:0]
			}
			if gb := keysIn(1000); (n+1)%gb == 0 {
				fmt.Fprintf(os.Stderr, "%d GB after %.0f s of CPU\n", (n+1)/gb, p.usage().CPU.Seconds())
			}
		}
	}
}

// load measures a part of the load. The rate ends with the last commit; the costs include the merges after it.
func (p *phase) load(name string, fromMB, toMB int) {
	if fromMB >= toMB {
		return
	}
	var writing time.Duration
	_, used := p.measure(func() {
		start := time.Now()
		p.must(p.contender.load(p.commits(keysIn(fromMB), keysIn(toMB)), toMB <= *sortedMB))
		writing = time.Since(start)
		sizetest.AwaitQuiet(os.Getpid(), min(writing/10, 10*time.Second))
	})
	mb := float64(toMB - fromMB)
	p.note(name+": MB a second", mb/writing.Seconds())
	p.note(name+": CPU seconds for each GB", used.CPU.Seconds()/mb*1e3)
	p.note(name+": bytes written for each byte", float64(used.Written)/1e6/mb)
	p.note(name+": bytes read for each byte", float64(used.Read)/1e6/mb)
}

// read measures the first gets, which also read indexes, and those after one get for each MB.
func (p *phase) read() {
	const measured = 1000
	rng := rand.New(rand.NewPCG(1, 2))
	gets := func(count int) {
		for range count {
			n := rng.IntN(keysIn(*loadMB))
			if value, err := p.get(besideKey(n)); err != nil || !bytes.Equal(value, sizetest.Value(n, *valueBytes)) {
				p.t.Fatalf("key %d has %.40q: %v", n, value, err)
			}
		}
	}
	for _, name := range []string{"first gets", "later gets"} {
		took, used := p.measure(func() { gets(measured) })
		p.note(name+": KiB read", float64(used.Read)/1024/measured)
		p.note(name+": µs", took.Seconds()*1e6/measured)
		p.note(name+": CPU µs", used.CPU.Seconds()*1e6/measured)
		if name == "first gets" {
			gets(*loadMB)
		}
	}
}

func (p *phase) measure(fn func()) (time.Duration, sizetest.Usage) {
	before, start := p.usage(), time.Now()
	fn()
	took, after := time.Since(start), p.usage()
	return took, sizetest.Usage{CPU: after.CPU - before.CPU, Read: after.Read - before.Read, Written: after.Written - before.Written}
}

func (p *phase) usage() sizetest.Usage {
	u := sizetest.UsageOf(os.Getpid())
	p.memory = max(p.memory, u.Memory)
	return u
}

func (p *phase) note(name string, value float64) { p.figures = append(p.figures, figure{name, value}) }

func (p *phase) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}
