package measure

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
)

var (
	stallRecords = flag.Int("stall-records", 0, "records for TestEightBuildsBesideLightClients, such as 3000000; 0: it does not run")
	stallRounds  = flag.Int("stall-rounds", 5, "rounds of TestEightBuildsBesideLightClients")
)

// stallPutsASecond is how many records are overwritten during the builds.
const stallPutsASecond = 100

// TestEightBuildsBesideLightClients builds eight indexes on three nodes with default settings. Meanwhile clients overwrite 100 records a
// second, and send puts, gets and transactions for other keys to each node, without retries. A round meets the bound if no request fails or
// waits a second, and no leader changes. Each round gets a new cluster.
func TestEightBuildsBesideLightClients(t *testing.T) {
	if *stallRecords == 0 {
		t.Skip("needs -stall-records")
	}
	met := 0
	for round := 1; round <= *stallRounds; round++ {
		t.Run(fmt.Sprint("round ", round), func(t *testing.T) {
			s := &shop{Fleet: fleet.New(t, 3)}
			s.c = s.StartAll()
			s.load(*stallRecords)
			if s.buildBesideLightClients() {
				met++
			}
		})
	}
	t.Logf("%d records: %d of %d rounds have met the bound", *stallRecords, met, *stallRounds)
}

// buildBesideLightClients prints the figures of one round, and reports whether it has met the bound.
func (s *shop) buildBesideLightClients() bool {
	var light lightRequests
	terms := s.sumOfTerms()
	b := s.besidePuts(stallPutsASecond, func() {
		defer light.start(s.Fleet)()
		var creates errgroup.Group
		for _, x := range eightIndexes() {
			creates.Go(func() error { return s.c.CreateIndex(s.T.Context(), x) })
		}
		s.must(creates.Wait())
	})
	elections := s.sumOfTerms() - terms
	s.T.Logf("built in %v; the longest of %d overwrites took %v; %d of %d other requests failed, and the longest took %v; %d leaders changed",
		b.took.Round(time.Second), b.puts, b.longest.Round(time.Millisecond),
		light.failed, light.sent, light.longest.Round(time.Millisecond), elections)
	return light.failed == 0 && elections == 0 && max(b.longest, light.longest) < time.Second
}

// eightIndexes returns as many indexes as may cover one order.
func eightIndexes() []api.Index {
	all := sizetest.OrderIndexes("orders/")
	created := api.IndexField{Field: "/created", Type: "time"}
	for _, first := range []string{"number", "note", "customer", "seller", "state"} {
		fields := []api.IndexField{{Field: "/" + first}, {Field: "/total", Type: "number"}, created}
		all = append(all, api.Index{Name: "totals-by-" + first, Prefix: "orders/", Fields: fields})
	}
	return all
}

var termLine = regexp.MustCompile(`(?m)^ringkv_partition_term\{.*\} (\d+)$`)

// sumOfTerms rises with each new leader of a partition. The first node has a replica of each.
func (s *shop) sumOfTerms() (sum int) {
	for _, line := range termLine.FindAllStringSubmatch(s.Nodes[0].Metrics(), -1) {
		term, err := strconv.Atoi(line[1])
		s.must(err)
		sum += term
	}
	if sum == 0 {
		s.T.Fatal("the metrics have no term")
	}
	return sum
}

// lightRequests counts requests for keys outside the indexes.
type lightRequests struct {
	mu           sync.Mutex // guards the fields below
	sent, failed int
	longest      time.Duration
}

// start has one client for each node send ten requests a second.
func (l *lightRequests) start(f *fleet.Fleet) (stop func()) {
	ctx, cancel := context.WithCancel(f.T.Context())
	var clients sync.WaitGroup
	for _, n := range f.Nodes {
		clients.Go(func() {
			c := n.HTTPClient(time.Minute)
			defer c.CloseIdleConnections()
			for i := 0; routine.Sleep(ctx, 300*time.Millisecond); i++ {
				key := fmt.Sprintf("light-%d-%d", n.PID(), i)
				txn := fmt.Appendf(nil, `{"then":[{"op":"put","key":"%s-a","value":"x"},{"op":"put","key":"%s-b","value":"x"}]}`, key, key)
				l.send(f.T, c, http.MethodPut, n.URL("/v1/kv/"+key), []byte("1"))
				l.send(f.T, c, http.MethodGet, n.URL("/v1/kv/"+key), nil)
				l.send(f.T, c, http.MethodPost, n.URL(api.PathTxn), txn)
			}
		})
	}
	return func() {
		cancel()
		clients.Wait()
	}
}

func (l *lightRequests) send(t *testing.T, c *http.Client, method, url string, body []byte) {
	began := time.Now()
	err := sendOnce(t.Context(), c, method, url, body)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent++
	l.longest = max(l.longest, time.Since(began))
	if err != nil {
		l.failed++
		t.Errorf("%s %s: %v", method, url, err)
	}
}

func sendOnce(ctx context.Context, c *http.Client, method, url string, body []byte) error {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s: %s", resp.Status, answer)
	}
	return err
}
