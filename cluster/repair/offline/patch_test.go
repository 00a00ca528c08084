package offline_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/repair/offline"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// forgetLog removes the entries of partition 1 that a node has applied from its log.
func forgetLog(t *testing.T, n *offline.Node) *offline.Node {
	t.Helper()
	must(offline.Check(t.Context(), n)) // applies the log
	var b raftlog.Batch
	b.Compact(1, n.Log.LastIndex(1))
	if err := n.Log.Write(&b, true); err != nil {
		t.Fatal(err)
	}
	return n
}

func recordLost(t *testing.T, n *offline.Node, start, end []byte) {
	t.Helper()
	if err := n.Engine.(*badgerdb.Engine).RecordLost(engine.KeyRange{Start: start, End: end}); err != nil {
		t.Fatal(err)
	}
}

// expectSalvaged salvages nodes, and checks how many keys it saves and what its report says.
func expectSalvaged(t *testing.T, found []*offline.Node, keys int, want ...string) {
	t.Helper()
	report, got := salvaged(t, found...)
	text := report.Text(found, time.Now())
	if len(got) != keys || slices.ContainsFunc(want, func(s string) bool { return !strings.Contains(text, s) }) {
		t.Errorf("%d keys, want %d and %q:\n%s", len(got), keys, want, text)
	}
}

// One replica is whole and old. The other has all writes, and has lost a key.
func TestOlderReplicaFillsOnlyWhatANewerOneHasLost(t *testing.T) {
	rot.Each(t, testOlderReplicaFillsOnlyWhatANewerOneHasLost)
}

func testOlderReplicaFillsOnlyWhatANewerOneHasLost(t *testing.T, kind rot.Kind) {
	for name, c := range map[string]struct {
		lost int // the number of the key; the older replica has those up to 13
		log  bool
		want string
	}{
		"the newer log continues the older replica": {50, true, "Nothing is missing"},
		"the older replica has the key":             {10, false, "deleted ones may be back, and transactions may be partially applied"},
		"no replica has the key":                    {50, false, "SOME KEYS of partition 1 may be missing or outdated"},
	} {
		t.Run(name, func(t *testing.T) {
			w, keys, _ := crowded(t)
			newer, g := withDamagedTable(t, kind, w, 0, keys[c.lost]), w.groups[1]
			g.has[1], g.knows[1] = len(g.entries)-90, len(g.entries)-90
			missing := 0
			if !c.log {
				forgetLog(t, newer)
				missing = unreadable(t, kind, newer, keys[14:])
			}
			expectSalvaged(t, []*offline.Node{newer, w.stopped(1)}, len(keys)-missing, c.want)
		})
	}
}

func TestReplicasWithDifferentBadBlocksGiveAllKeys(t *testing.T) {
	rot.Each(t, testReplicasWithDifferentBadBlocksGiveAllKeys)
}

func testReplicasWithDifferentBadBlocksGiveAllKeys(t *testing.T, kind rot.Kind) {
	w, keys, chunked := crowded(t)
	found := []*offline.Node{forgetLog(t, withDamagedTable(t, kind, w, 0, chunked)), forgetLog(t, withDamagedTable(t, kind, w, 1, keys[70]))}
	expectSalvaged(t, found, len(keys), "Nothing is missing", "what other replicas lack of partition 1")
}

func TestLostKeyComesFromTheLog(t *testing.T) {
	rot.Each(t, testLostKeyComesFromTheLog)
}

func testLostKeyComesFromTheLog(t *testing.T, kind rot.Kind) {
	w, keys, chunked := crowded(t)
	for _, key := range []string{keys[50], chunked} {
		expectSalvaged(t, []*offline.Node{withDamagedTable(t, kind, w, 0, key)}, len(keys), doubt(kind, key, chunked))
	}
}

func TestLostBookkeepingCostsNoKeys(t *testing.T) {
	rot.Each(t, testLostBookkeepingCostsNoKeys)
}

func testLostBookkeepingCostsNoKeys(t *testing.T, kind rot.Kind) {
	w, keys, _ := crowded(t)
	for bucket, want := range map[layout.Bucket]string{
		layout.BucketMeta: "", layout.BucketExpiry: "", layout.BucketLease: "",
		layout.BucketTxn: "Transactions that were running in partition 1", layout.BucketIdempotencyKey: "Answers for idempotency keys of partition 1",
	} {
		n := forgetLog(t, withDamagedTable(t, kind, w, 0, keys[50]))
		missing := unreadable(t, kind, n, keys)
		start, end := layout.BucketRange(1, bucket)
		if bucket == layout.BucketMeta {
			remove(t, n.Engine, layout.MetaKey(1, layout.MetaRecord))
		}
		recordLost(t, n, start, end)
		expectSalvaged(t, []*offline.Node{n}, len(keys)-missing, want)
	}
}

func TestTokensThatMayBeRevokedAreLeftOut(t *testing.T) {
	rot.Each(t, testTokensThatMayBeRevokedAreLeftOut)
}

func testTokensThatMayBeRevokedAreLeftOut(t *testing.T, kind rot.Kind) {
	w, keys, _ := crowded(t)
	token := func(name string) []byte {
		return layout.AppendItemKey(nil, ring.MetaPartition, []byte(meta.TokenPrefix+name))
	}
	for name, c := range map[string]struct {
		damage func(n *offline.Node)
		kept   int
	}{
		"intact":             {func(*offline.Node) {}, 2},
		"in a lost range":    {func(n *offline.Node) { recordLost(t, n, token("a"), token("b")) }, 1},
		"the log is damaged": {func(n *offline.Node) { n.Log, n.LogDamage = nil, errors.New("gone") }, 0},
	} {
		n := withDamagedTable(t, kind, w, 0, keys[50])
		for _, name := range []string{"a", "b"} {
			set(t, n.Engine, token(name), layout.AppendItem(nil, &layout.Item{Version: 1, Inline: []byte("{}")}))
		}
		c.damage(n)
		var file bytes.Buffer
		text := must(offline.Salvage(t.Context(), []*offline.Node{n}, &file)).Text([]*offline.Node{n}, time.Now())
		_, manifest := contentsOf(t, &file)
		if len(manifest.Tokens) != c.kept || strings.Contains(text, fmt.Sprint(2-c.kept, " access tokens were left out")) != (c.kept < 2) {
			t.Errorf("%s: %d tokens, want %d:\n%s", name, len(manifest.Tokens), c.kept, text)
		}
	}
}

func TestSalvageTellsOfDefinitionsThatMayBeLost(t *testing.T) {
	w, keys, _ := crowded(t)
	key := layout.AppendItemKey(nil, ring.MetaPartition, []byte(fieldindex.MetaKey))
	const stored = `{"indexes":[{"name":"depots","id":1,"fields":[{"field":"/depot","type":"text"}]}]}`
	for name, c := range map[string]struct {
		value       string // of the key, if it has one
		lost, doubt bool
		want        string // the definitions in the header, as JSON
	}{
		"none":            {want: `[]`},
		"one":             {value: stored, want: `[{"name":"depots","prefix_b64":null,"fields":[{"field":"/depot","type":"text"}]}]`},
		"an older value":  {value: `{"indexes":[]}`, lost: true, doubt: true, want: `[]`},
		"no value":        {lost: true, doubt: true, want: `null`},
		"a value of junk": {value: "junk", doubt: true, want: `null`},
	} {
		n := withDamagedTable(t, rot.Bit, w, 0, keys[50])
		if c.value != "" {
			set(t, n.Engine, key, layout.AppendItem(nil, &layout.Item{Version: 1, Inline: []byte(c.value)}))
		}
		if c.lost {
			recordLost(t, n, key, append(bytes.Clone(key), 0))
		}
		var file bytes.Buffer
		text := must(offline.Salvage(t.Context(), []*offline.Node{n}, &file)).Text([]*offline.Node{n}, time.Now())
		header, _, err := backupfile.Verify(&file, func(*backupfile.Header, int) {})
		if got := string(must(json.Marshal(header.Indexes))); err != nil || got != c.want || strings.Contains(text, "Indexes: ") != c.doubt {
			t.Errorf("%s: got %s, %v; want %s:\n%s", name, got, err, c.want, text)
		}
	}
}

// TestPatchedReplicasKeepPromises destroys parts of the tables of one or two nodes, which have applied different parts of a log. Each key
// has a value that it once had. It has its last one, unless the report doubts it.
func TestPatchedReplicasKeepPromises(t *testing.T) {
	doubted, exact := 0, 0
	for s := range seed.Series(t, tier.Pick(15, 30)) {
		w, _ := written(t)
		w.rng = newWorld(t, s).rng
		last, ever := w.overwrite(w.groups[1])
		var found []*offline.Node
		for i := range 1 + w.rng.IntN(2) {
			found = append(found, w.wrecked(i))
		}
		var file bytes.Buffer
		report := must(offline.Salvage(t.Context(), found, &file))
		got, _ := contentsOf(t, &file)
		for key, values := range ever {
			switch {
			case !slices.Contains(values, got[key]):
				t.Errorf("seed %d: %s has the value %.20q of %d bytes, which it never had", s, key, got[key], len(got[key]))
			case got[key] == last[key]:
				exact++
			case report.Doubts(1, key):
				doubted++
			default:
				t.Errorf("seed %d: %s is %.20q, want %.20q:\n%s", s, key, got[key], last[key], report.Text(found, time.Now()))
			}
		}
		for _, n := range found {
			n.Engine.Close()
		}
	}
	if t.Logf("%d keys are exact, %d outdated and reported", exact, doubted); doubted == 0 || doubted > exact/2 {
		t.Error("the damage is too small or too large to show anything")
	}
}

// The records of running transactions are lost. The keys that no transaction writes are salvaged, and the report has a warning.
func TestLostTransactionRecordsCostNoOtherKeys(t *testing.T) {
	for s := range seed.Series(t, tier.Pick(5, 15)) {
		w := newWorld(t, s)
		for range 300 {
			w.step()
		}
		n := w.stopped(0)
		n.Engine = onDisk(t, n.Engine, badgerdb.Config{Dir: t.TempDir()})
		for _, g := range w.groups {
			start, end := layout.BucketRange(g.id, layout.BucketTxn)
			b := n.Engine.Batch()
			err := b.Scan(start, end, true, func(key, _ []byte) (bool, error) { return w.rng.IntN(3) > 0, b.Delete(key) })
			if err := errors.Join(err, b.Commit()); err != nil {
				t.Fatal(err)
			}
			recordLost(t, n, start, end)
		}
		report, got := salvaged(t, n)
		for _, p := range w.puts {
			if p.at < p.g.has[0] && !got[p.key] {
				t.Errorf("seed %d: %s is missing", s, p.key)
			}
		}
		if text := report.Text([]*offline.Node{n}, time.Now()); !strings.Contains(text, "running in partitions 0 to 3 may be partially applied") {
			t.Errorf("seed %d:\n%s", s, text)
		}
		n.Engine.Close()
	}
}

// overwrite writes and deletes some keys again and again. It returns their last values and all that they had; "" stands for none.
func (w *world) overwrite(g *group) (last map[string]string, ever map[string][]string) {
	last, ever = make(map[string]string), make(map[string][]string)
	for range 20 {
		ever[w.newKey(g)] = []string{""}
	}
	keys := slices.Sorted(maps.Keys(ever))
	for n := range 90 {
		at := w.rng.IntN(len(keys))
		c := command.Command{Kind: command.KindDelete, Key: []byte(keys[at])}
		if w.rng.IntN(5) > 0 {
			c.Kind, c.Value = command.KindPut, bytes.Repeat(fmt.Appendf(nil, "%03d.", n), []int{100, 10_000}[min(1, at/18)])
			c.Cond.IfMatchAny = last[keys[at]] != "" && w.rng.IntN(3) == 0
		}
		g.propose(&c)
		last[keys[at]], ever[keys[at]] = string(c.Value), append(ever[keys[at]], string(c.Value))
	}
	return last, ever
}

// wrecked returns a node that has applied a part of the log of partition 1 in two commits, and of whose tables a part is overwritten.
// The first node has the whole log.
func (w *world) wrecked(i int) *offline.Node {
	g := w.groups[1]
	has := len(g.entries) - min(i, 1)*w.rng.IntN(2)*w.rng.IntN(60)
	g.has[i], g.knows[i] = has, 0
	n, applied := w.stopped(i), has-w.rng.IntN(2)*w.rng.IntN(10)
	c := badgerdb.Config{Dir: w.t.TempDir(), Logger: slog.New(slog.DiscardHandler), Salvage: true}
	e := onDisk(w.t, n.Engine, c)
	v := e.View()
	part, batch := must(storage.OpenPartition(v, g.id)), storage.NewBatch(e)
	v.Close()
	var errs []error
	for at, entry := range g.entries[:applied] {
		if must(batch.Apply(part, entry.Index, entry.Term, entry.Data)); at == applied/2 || at == applied-1 {
			errs = append(errs, batch.Commit())
		}
	}
	var log raftlog.Batch
	log.Compact(g.id, firstIndex+uint64(w.rng.IntN(applied+1)))
	errs = append(errs, n.Log.Write(&log, true), e.Close())
	tables := must(filepath.Glob(filepath.Join(c.Dir, "*.sst")))
	table := tables[1+w.rng.IntN(len(tables)-1)]
	b := must(os.ReadFile(table))
	at := w.rng.IntN([]int{1, 10_000, len(b)}[w.rng.IntN(3)]) % len(b)
	clear(b[at:min(len(b), at+[]int{20, 512, 8192, len(b)}[w.rng.IntN(4)])])
	if err := errors.Join(append(errs, os.WriteFile(table, b, 0o600))...); err != nil {
		w.t.Fatal(err)
	}
	n.Dir = w.t.TempDir()
	c.Aside = filepath.Join(n.Dir, "damaged")
	n.Engine = must(badgerdb.Open(c))
	return n
}

// contentsOf returns the keys of a backup with their values.
func contentsOf(t *testing.T, file io.Reader) (map[string]string, backupfile.Manifest) {
	t.Helper()
	values := make(map[string]string)
	return values, eachItemOf(t, file, func(it *command.RestoredItem) { values[string(it.Key)] = string(it.Value) })
}

func eachItemOf(t *testing.T, file io.Reader, visit func(*command.RestoredItem)) backupfile.Manifest {
	t.Helper()
	r := must(backupfile.NewReader(file))
	defer r.Close()
	for {
		records, err := r.Next()
		if errors.Is(err, io.EOF) {
			return *r.Manifest
		}
		if err == nil {
			err = command.VisitRestored(records, func(r *command.RestoredRecord) error {
				if r.Item != nil {
					visit(r.Item)
				}
				return nil
			})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
