package systemtest

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"strconv"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/tier"
)

// mergedTxns returns how many transactions the nodes have got in batches since their starts.
func mergedTxns(nodes ...*fleet.Node) (sum int) {
	for _, p := range nodes {
		n, _ := strconv.Atoi(metricLine(p.Metrics(), "ringkv_batch_transactions_total")) // 0.4.0 has no such metric
		sum += n
	}
	return sum
}

// refusedRequest matches the metrics of a node that has answered a request with 404.
var refusedRequest = regexp.MustCompile(`ringkv_http_requests_total\{[^}]*status="404"`)

// TestMergingBesideNodeWithoutBatches shows that a node of 0.4.0 refuses a batch of transactions, and then gets single requests.
func TestMergingBesideNodeWithoutBatches(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f := fleet.New(t, 2)
	f.Extra = []string{"--partitions", "8"}
	f.Use(fleet.BuildOf(t, release.V040), 0)
	f.StartAll()
	checkMergingBesideRelease(f)

	old, merging := f.Nodes[0], connect(f, client.Config{Nodes: f.Addrs()})
	if refusedRequest.MatchString(old.Metrics()) {
		t.Fatalf("%s has refused a request before its first batch", old.Name)
	}
	f.Eventually("the released node refuses a batch", func() bool {
		addTogether(f, merging, keyLedBy(f, merging, old), false, false)
		return refusedRequest.MatchString(old.Metrics())
	})
}

// checkMergingBesideRelease checks transactions in a cluster without other clients, whose first node runs a release. For its idempotency
// key, a transaction is the same request whether today's build gets it merged or the release gets it alone.
func checkMergingBesideRelease(f *fleet.Fleet) {
	f.T.Helper()
	old, today := f.Nodes[0], f.Nodes[1]
	merging := connect(f, client.Config{Nodes: f.Addrs()})
	toOld := connect(f, client.Config{Nodes: []string{old.HTTP}, Direct: true, NoMerge: true})

	// Whether concurrent transactions are merged depends on timing, so each step is repeated until the metrics show a batch.
	for _, way := range []struct {
		name         string
		first, again *client.Client
	}{{"merged first", merging, toOld}, {"alone first", toOld, merging}} {
		before := mergedTxns(today)
		f.Eventually(way.name+": a transaction is merged", func() bool {
			counter := keyLedBy(f, merging, today)
			addTogether(f, way.first, counter, true, false)
			addTogether(f, way.again, counter, true, true)
			return mergedTxns(today) > before
		})
	}
}

// keyLedBy returns a new key whose partition p leads.
func keyLedBy(f *fleet.Fleet, c *client.Client, p *fleet.Node) (key string) {
	f.T.Helper()
	f.Eventually(p.Name+" leads the partition of a key", func() bool {
		key = "merged/" + rand.Text()
		at, err := c.Locate(f.T.Context(), key)
		return err == nil && at.Leader == p.Name
	})
	return key
}

// addTogether sends concurrent transactions that each add 1 to a counter. Afterwards it must have counted each once. With keyed they have
// idempotency keys, which are the same in each call for that counter.
func addTogether(f *fleet.Fleet, c *client.Client, counter string, keyed, wantReplayed bool) {
	const txns = 16
	t := f.T
	t.Helper()
	var calls sync.WaitGroup
	for i := range txns {
		// The characters of the value are those that encoders of JSON write in different ways.
		txn := client.NewTxn().Add(counter, 1).Put(fmt.Sprint(counter, "/", i), []byte("<é> \"\\\u2028"))
		if keyed {
			txn.IdempotencyKey(fmt.Sprintf(`%s"%d"`, counter, i))
		}
		calls.Go(func() {
			switch result, err := c.Transact(t.Context(), txn); {
			case err != nil:
				t.Errorf("transaction %d of %s: %v", i, counter, err)
			case wantReplayed && !result.Replayed: // a first call may be replayed too, if the SDK has repeated it
				t.Errorf("transaction %d of %s is not replayed", i, counter)
			}
		})
	}
	calls.Wait()
	if item, err := c.Get(t.Context(), counter); err != nil || string(item.Value) != strconv.Itoa(txns) {
		t.Fatalf("%s is %q, want %d: %v", counter, item.Value, txns, err)
	}
}
