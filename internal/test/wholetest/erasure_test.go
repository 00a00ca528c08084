//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/filesearch"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// The tests of erasure put a unique mark into each key and value, and keep a model of the live keys. A run writes in every way
// (erasureways_test.go), and then has one round for each hazard (erasurehazards_test.go). A round ends with a vacuum beside a writer.
// Each mark that was not live at the start of that vacuum must then be in no file, and all live keys must be served.

var (
	erasureSeed     = seed.Flag("erasure-seed", "the first seed of the tests of erasure")
	erasureRunsFlag = flag.Int("erasure-runs", 0, "run so many seeds in each test of erasure")
)

// erasureForm says which vacuum a run asks for, and whether it has a day to wait.
type erasureForm int

const (
	erasureNow       erasureForm = iota // with --now, which may leave stored responses and the records of committed transactions
	erasureUnkeyed                      // without --now, in a run without idempotency keys
	erasureAfterADay                    // without --now; the last vacuum waits for stored responses
)

func TestVacuumErases(t *testing.T) { runErasures(t, erasureUnkeyed, erasureRuns()) }

func TestVacuumNowErases(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	runErasures(t, erasureNow, erasureRuns())
}

func TestVacuumErasesAfterADay(t *testing.T) {
	tier.Search(t)
	tier.NoRace(t)
	runErasures(t, erasureAfterADay, 1)
}

func erasureRuns() int {
	if tier.IsSearch() {
		return 10
	}
	return 1
}

func runErasures(t *testing.T, form erasureForm, runs int) {
	if *erasureRunsFlag > 0 {
		runs = *erasureRunsFlag
	}
	for i := range uint64(runs) {
		s := drawErasureShape(erasureSeed(t)+i, form)
		t.Run(fmt.Sprint("seed ", s.seed), func(t *testing.T) {
			runScript(t, s, func(w *world) { newErasure(w, form).run() })
		})
	}
}

// drawErasureShape draws a shape in which every node has every key. One and three nodes alternate from seed to seed, and between the two
// forms without a day. Most engines compress, and have tables so small that the manifest names many keys.
func drawErasureShape(number uint64, form erasureForm) shape {
	rng := seed.New(number, fmt.Sprint("shape of erasure ", form))
	nodes := []int{1, 3}[(number+uint64(form))%2]
	s := quick(shape{seed: number, nodes: nodes, replicas: nodes, partitions: pick(rng, 2, 4, 4, 8)})
	if form == erasureAfterADay { // each replica costs CPU time throughout the day
		s.nodes, s.replicas, s.partitions = 1, 1, 2
	}
	s.fsync = pick(rng, time.Millisecond, 10*time.Millisecond)
	s.changeLogBytes = pick[int64](rng, 128<<10, 512<<10)
	s.thresholds = drawThresholds(rng)
	s.thresholds.CompressBytes = pick[int64](rng, 0, 1, 1, 1, 16<<10)
	s.thresholds.TableBytes = pick[int64](rng, 4<<10, 16<<10)
	return s
}

// erasureMarks matches a mark. Its middle names the way in which it was written.
var erasureMarks = regexp.MustCompile(`mark~[a-z-]+~[0-9a-f]{10}`)

// erasurePrefix begins all keys of the model.
const erasurePrefix = "e/"

// erasure is one run. The writer shares only the fields below mu with the goroutine of the world.
type erasure struct {
	*world
	form  erasureForm
	draws *rand.Rand
	c     *client.Client // of all nodes
	// beside is the writer's generator, so that its timing changes no other draw.
	beside *rand.Rand
	// afterStart is what the hazard of this round does once the vacuum has started.
	afterStart func()
	// replay is a transaction whose response is stored.
	replay *client.Txn

	erased   map[string]bool // the marks that an earlier round has required to be gone
	inRecord map[string]bool // the marks that --now may leave
	// seen has the kinds of files and the ways of writing, for which the search has found a dead mark before a vacuum.
	seen map[string]bool

	mu   sync.Mutex
	live map[string][]byte
	sent map[string]bool // the marks of all requests that have been answered
}

func newErasure(w *world, form erasureForm) *erasure {
	return &erasure{
		world: w, form: form, draws: seed.New(w.shape.seed, fmt.Sprint("erasure ", form)), beside: seed.New(w.shape.seed, "beside"),
		erased: map[string]bool{}, inRecord: map[string]bool{}, seen: map[string]bool{},
		live: map[string][]byte{}, sent: map[string]bool{},
	}
}

func (x *erasure) run() {
	x.logInFiles = x.draws.IntN(3) == 0
	x.event("the raft logs are real files: %t", x.logInFiles)
	if !x.restoreIntoEmptyCluster() {
		return
	}
	x.must(x.c.CreateIndex(x.within(time.Minute), erasureIndex("lasting", erasurePrefix+"indexed/")))
	x.round("every way", (*erasure).writeEveryWay)
	hazards := erasureHazards()
	x.draws.Shuffle(len(hazards), func(i, j int) { hazards[i], hazards[j] = hazards[j], hazards[i] })
	for _, h := range hazards {
		x.round(h.name, h.play)
	}
	if x.form != erasureUnkeyed {
		x.round("idempotency keys", (*erasure).storeResponses)
	}
	x.checkSeen()
}

// connect returns a new client of all nodes.
func (x *erasure) connect() *client.Client {
	var addrs []string
	for _, n := range x.nodes {
		addrs = append(addrs, n.http())
	}
	return x.newClient(x.desk, client.Config{Nodes: addrs})
}

// startAll starts all nodes. The clients are replaced, because they would notice the end of an idle connection only by a request.
func (x *erasure) startAll() {
	for _, n := range x.nodes {
		x.start(n)
		n.admin = x.newAdmin(n)
	}
	x.c = x.connect()
}

// round plays something beside a writer, and vacuums at once.
func (x *erasure) round(name string, play func(*erasure)) {
	if x.failed() {
		return
	}
	x.event("round: %s", name)
	x.afterStart = func() {}
	stopWriter := x.startWriter()
	defer func() { stopWriter() }()
	if play(x); x.failed() {
		return
	}
	dead := x.deadMarks()
	x.noteSeen(dead)
	started := x.startVacuum()
	x.afterStart()
	if left := x.awaitVacuum(started, time.Minute); left > 0 && x.form == erasureNow {
		x.fail("a vacuum with --now waits for %v", left)
	} else if left > 0 {
		stopWriter() // the day must count without any writes
		x.passTheDay(left)
		stopWriter = x.startWriter()
		const delayByRestart = time.Minute // an idle partition resumes its clock at the last stamp
		if left := x.awaitVacuum(started, time.Minute+delayByRestart); left > 0 {
			x.fail("after its wait the vacuum waits for another %v", left)
		}
	}
	if x.failed() {
		return
	}
	x.checkFiles(name, dead)
	stopWriter()
	x.checkServed()
}

func newErasureMark(rng *rand.Rand, way string) string {
	return fmt.Sprintf("mark~%s~%010x", way, rng.Uint64()>>24)
}

func (x *erasure) mark(way string) string { return newErasureMark(x.draws, way) }

// key returns a new key with a tag and a mark. Keys of different ways are mixed in the tables.
func (x *erasure) key(way string) string {
	return fmt.Sprintf("%s{%x}/%s", erasurePrefix, x.draws.IntN(256), x.mark(way))
}

// value returns a JSON object with a new mark, which compresses well.
func (x *erasure) value(way string) []byte {
	return fmt.Appendf(nil, `{"name":%q,"padding":%q}`, x.mark(way), strings.Repeat("ab", x.draws.IntN(300)))
}

// noteSent notes the marks of an answered request that has stored nothing.
func (x *erasure) noteSent(texts ...string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	addErasureMarks(x.sent, texts...)
}

// noteWrite notes that a key has this value now. With nil it is absent.
func (x *erasure) noteWrite(key string, value []byte) {
	x.mu.Lock()
	defer x.mu.Unlock()
	addErasureMarks(x.sent, key, string(value))
	if x.live[key] = value; value == nil {
		delete(x.live, key)
	}
}

func addErasureMarks(to map[string]bool, texts ...string) {
	for _, text := range texts {
		for _, mark := range erasureMarks.FindAllString(text, -1) {
			to[mark] = true
		}
	}
}

func (x *erasure) liveItems() map[string][]byte {
	x.mu.Lock()
	defer x.mu.Unlock()
	return maps.Clone(x.live)
}

// deadMarks returns the marks that a vacuum must erase if it starts now.
func (x *erasure) deadMarks() map[string]bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	live, dead := map[string]bool{}, maps.Clone(x.sent)
	for key, value := range x.live {
		addErasureMarks(live, key, string(value))
	}
	maps.DeleteFunc(dead, func(mark string, _ bool) bool { return live[mark] || x.form == erasureNow && x.inRecord[mark] })
	return dead
}

func (x *erasure) startWriter() (stop func()) {
	c := x.connect()
	return sync.OnceFunc(routine.Start(x.t.Context(), func(ctx context.Context) { x.writeBeside(ctx, c) }))
}

// writeBeside overwrites a few keys until ctx ends. So the nodes are never idle, and purge expired items slowly.
func (x *erasure) writeBeside(ctx context.Context, c *client.Client) {
	for routine.Sleep(ctx, 100*time.Millisecond) {
		key, value := fmt.Sprint(erasurePrefix, "beside/", x.beside.IntN(8)), []byte(newErasureMark(x.beside, "beside"))
		// A restart may hide the outcome. The put is then repeated, so that the model has the key's value.
		for attempts := 1; ; attempts++ {
			request, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
			_, err := c.Put(request, key, value)
			if cancel(); err == nil {
				break
			}
			if attempts == 10 {
				x.fail("a put beside the vacuum: %v", err)
				return
			}
			time.Sleep(time.Second)
		}
		x.noteWrite(key, value)
	}
}

func (x *erasure) startVacuum() (started api.Vacuum) {
	err := x.await(func() (err error) { // after a restart it may be refused at first
		started, err = x.c.StartVacuum(x.within(patience), api.VacuumRequest{Now: x.form == erasureNow})
		return err
	})
	if err != nil {
		x.fail("the vacuum does not start: %v", err)
	}
	return started
}

// awaitVacuum returns 0 when the vacuum is completed or the run has failed. If the vacuum waits for hours, it returns for how long.
func (x *erasure) awaitVacuum(started api.Vacuum, limit time.Duration) (left time.Duration) {
	var last api.Vacuum
	for end := time.Now().Add(limit); !x.failed(); x.pass(50 * time.Millisecond) {
		all, err := x.c.Vacuums(x.within(patience))
		for _, v := range all {
			if v.Covers(&started) {
				x.event("the vacuum is completed after %v", time.Since(started.Started))
				return 0
			}
			if v.Number == started.Number {
				last = v
			}
		}
		if left := time.Duration(last.WaitLeftMs) * time.Millisecond; left > time.Hour && x.replay != nil {
			return left
		}
		if last.State == api.VacuumFailed || time.Now().After(end) {
			x.fail("the vacuum is %s: %s%s; it waits for %d ms; %v", last.State, last.Cause, last.Progress, last.WaitLeftMs, err)
		}
	}
	return 0
}

// search returns the files of a node that contain each mark. It takes no virtual time.
func (x *erasure) search(n *node) map[string][]string {
	found, err := filesearch.Find(n.disk.dir, erasureMarks)
	x.must(err)
	if x.logInFiles {
		return found
	}
	d := n.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	names, err := d.log.List("log")
	x.must(err)
	for _, name := range names {
		file, err := d.log.Open(inLog(name))
		x.must(err)
		size, err := file.Size()
		x.must(err)
		content := make([]byte, size)
		_, err = file.ReadAt(content, 0)
		x.must(err)
		x.must(file.Close())
		marks, err := filesearch.FindIn(name, content, erasureMarks)
		x.must(err)
		for _, mark := range marks {
			found[mark] = append(found[mark], inLog(name))
		}
	}
	return found
}

// erasureKindOf returns the kind of a file: its directory, or for the engine "tables" or the name.
func erasureKindOf(file string) string {
	switch {
	case strings.HasSuffix(file, ".sst"):
		return "tables"
	case path.Dir(file) == "data":
		return file
	default:
		return path.Dir(file)
	}
}

// noteSeen notes where one node has the marks that the next vacuum must erase.
func (x *erasure) noteSeen(dead map[string]bool) {
	for mark, files := range x.search(x.nodes[0]) {
		if dead[mark] && !x.erased[mark] {
			x.seen[strings.Split(mark, "~")[1]] = true
			for _, file := range files {
				x.seen[erasureKindOf(file)] = true
			}
		}
	}
}

// checkSeen requires that the run could have failed for each kind of file, and for each way of writing.
func (x *erasure) checkSeen() {
	want := []string{"tables", "data/MANIFEST", "log", "changes", "changes/names", "restored", "beside"}
	for _, way := range erasureWays() {
		want = append(want, way.name)
	}
	if x.form == erasureAfterADay {
		want = append(want, "keyed")
	}
	if want = slices.DeleteFunc(want, func(name string) bool { return x.seen[name] }); len(want) > 0 && !x.failed() {
		x.fail("before the vacuums the search has found no dead mark for %v", want)
	}
}

// checkFiles requires that no node has a dead mark, and that each has the marks of the live keys.
func (x *erasure) checkFiles(round string, dead map[string]bool) {
	live := x.liveItems()
	for _, n := range x.nodes {
		found := x.search(n)
		left := slices.DeleteFunc(slices.Sorted(maps.Keys(found)), func(mark string) bool { return !dead[mark] })
		if len(left) > 0 {
			x.fail("%s: %d dead marks are left at %v, such as %s in %v", round, len(left), n, left[0], found[left[0]])
			return
		}
		for key := range live {
			if mark := erasureMarks.FindString(key); mark != "" && len(found[mark]) == 0 {
				x.fail("%s: the search does not find the live key %s at %v", round, key, n)
				return
			}
		}
	}
	x.add("marks that vacuums have erased", len(dead)-len(x.erased))
	x.erased = dead
}

// checkServed requires that listings and the lasting index have exactly the live keys, and that each node has them in its own replicas.
func (x *erasure) checkServed() {
	live := x.liveItems()
	x.compare("the listing", live, x.c.List(x.within(time.Minute), client.ListOptions{Prefix: erasurePrefix}))
	x.pass(time.Second) // followers apply the last put
	keys := slices.Sorted(maps.Keys(live))
	for _, n := range x.nodes {
		results, err := n.admin.GetMany(x.within(time.Minute), keys, client.Stale())
		x.must(err)
		for i, r := range results {
			if r.Err != nil || !bytes.Equal(r.Item.Value, live[keys[i]]) {
				x.fail("%v serves %s as %.80q, want %.80q: %v", n, keys[i], r.Item.Value, live[keys[i]], r.Err)
				return
			}
		}
	}
	maps.DeleteFunc(live, func(key string, _ []byte) bool { return !strings.HasPrefix(key, erasurePrefix+"indexed/") })
	x.compare("the index", live, x.c.Query(x.within(time.Minute), "lasting", client.QueryOptions{}))
}

func (x *erasure) compare(what string, want map[string][]byte, items func(func(client.Item, error) bool)) {
	count := 0
	for item, err := range items {
		if value, ok := want[item.Key]; err != nil || !ok || !bytes.Equal(item.Value, value) {
			x.fail("%s has %s as %.80q, want %.80q: %v", what, item.Key, item.Value, value, err)
			return
		}
		count++
	}
	if count != len(want) {
		x.fail("%s has %d keys, want %d", what, count, len(want))
	}
}
