package systemtest

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

var writeReleased = flag.Bool("write-released-data", false, "have the tests TestWriteReleased… record data with the build of -released")

// releasedDir has a directory for each released commit. Its build wrote the data directories there: each is a tar file beside a
// record.
const releasedDir = "../../../cmd/ringkv/testdata/released"

// record is what a released build answered while it wrote a data directory. It tells what must be found there.
type record struct {
	// Exchanges are requests that change nothing, or are answered the same when they are repeated.
	Exchanges []exchange `json:"exchanges"`
	// Versions are the last ones of all keys, deleted and expired ones too.
	Versions map[string]int64 `json:"versions"`
	// Transfers are the acknowledged transactions of each worker. Its last one may have been done without an answer.
	Transfers []int `json:"transfers"`
	// Redis has the replies to commands that change nothing, from release 0.4.0 on.
	Redis map[string]string `json:"redis,omitempty"`
	// Archives has the states of each archive in the directory "archives", from release 0.4.0 on.
	Archives map[string][]archivedState `json:"archives,omitempty"`
	// ArchiveProblem is what an archiver has reported and health must name, from release 0.5.0 on.
	ArchiveProblem string `json:"archive_problem,omitempty"`
	// Journals has the entries of each journal, from release 0.6.0 on.
	Journals map[string][]journalEntry `json:"journals,omitempty"`
	// Group has the status of each journal of a consumer group, from release 0.7.0 on.
	Group map[string]groupJournal `json:"group,omitempty"`
	// GroupFolder is the folder of journals that the group has stored, from release 0.8.0 on.
	GroupFolder string `json:"group_folder,omitempty"`
	// GroupReport is the last report of the group, which health must show, from release 0.8.0 on.
	GroupReport *api.GroupReport `json:"group_report,omitempty"`
	// Index is the name of the index that some of the exchanges query, from feature level 17 on.
	Index string `json:"index,omitempty"`
}

// TestReleasedData shows that today's build can open the data directories that released builds wrote, and returns the
// same data. It also makes them private.
func TestReleasedData(t *testing.T) {
	fleet.InWay(t, testReleasedData, fleet.Today, fleet.Secured)
}

func testReleasedData(t *testing.T) {
	archives, err := filepath.Glob(filepath.Join(releasedDir, "*", "*.tar.gz"))
	if err != nil || len(archives) == 0 {
		t.Fatalf("no test data in %s: %v", releasedDir, err)
	}
	for _, archive := range archives {
		name := strings.TrimSuffix(archive, ".tar.gz")
		t.Run(strings.TrimPrefix(filepath.ToSlash(name), releasedDir+"/"), func(t *testing.T) {
			t.Parallel()
			f := fleet.New(t, 1)
			unpackNode(f, 0, archive)
			openToAll(t, f.Nodes[0].Dir)
			redis := openRedisPort(f)
			f.Start(0)
			f.Ready(0)
			r := readRecord(t, name+".json")
			checkRedisValues(t, f, redis, r)
			checkRecord(t, f, r)
			checkPrivate(t, f.Nodes[0].Dir)
		})
	}
}

// unpackNode gives a node a data directory of a release. The nodes start with --migrate, which does no harm if the data does not need it.
func unpackNode(f *fleet.Fleet, node int, archive string) {
	f.T.Helper()
	unpack(f.T, archive, f.Nodes[node].Dir)
	if !slices.Contains(f.Extra, "--migrate") {
		f.Extra = append(f.Extra, "--migrate")
	}
}

func readRecord(t *testing.T, name string) *record {
	t.Helper()
	var r record
	readJSON(t, name, &r)
	return &r
}

func readJSON(t *testing.T, name string, v any) {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(b, v); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

func checkRecord(t *testing.T, f *fleet.Fleet, r *record) {
	t.Helper()
	awaitIndex(f, r.Index)
	for _, x := range r.Exchanges {
		got := x.send(t, f)
		if diff := x.Answer.missing(got); diff != "" {
			t.Errorf("%s %s: %s", x.Method, x.Path, diff)
		}
	}
	c := f.Client()
	defer c.Close()
	if r.ArchiveProblem != "" {
		f.Eventually("health names the problem of an archive", func() bool {
			health, err := c.Health(t.Context())
			return err == nil && strings.Contains(fmt.Sprint(health.Problems), r.ArchiveProblem)
		})
	}
	checkTransfers(t, c, r.Transfers)
	checkLedgers(t, f, r)
	checkGroupReport(f, c, r.GroupReport)
	checkGroupFolder(t, c, r.GroupFolder)
	checkGroup(t, f, r)
	for key, before := range r.Versions {
		now, err := c.Put(t.Context(), key, []byte("new"))
		if err != nil || int64(now.Version) <= before {
			t.Errorf("put %q: version %d, %v; it was at %d before the upgrade", key, now.Version, err, before)
		}
	}
}

// checkTransfers checks that all acknowledged transfers were applied, and none of them only in part.
func checkTransfers(t *testing.T, c *client.Client, acknowledged []int) {
	t.Helper()
	sum := 0
	for item, err := range c.List(t.Context(), client.ListOptions{Prefix: accountPrefix}) {
		if err != nil {
			t.Fatal(err)
		}
		balance, err := strconv.Atoi(string(item.Value))
		if err != nil {
			t.Errorf("%s: %v", item.Key, err)
		}
		sum += balance
	}
	if sum != 0 {
		t.Errorf("the accounts sum up to %d, not to 0: a transaction was done in part", sum)
	}
	for worker, want := range acknowledged {
		item, err := c.Get(t.Context(), transferCount(worker))
		if got := string(item.Value); err != nil || got != strconv.Itoa(want) && got != strconv.Itoa(want+1) {
			t.Errorf("worker %d did %q transfers, %v; %d were acknowledged", worker, got, err, want)
		}
	}
}
