//go:build unix

package wholetest

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/requests/totaling"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/check/querycheck"
)

// delayTotals makes all totals of a node rest until some time has passed, as if earlier ones had worked for long beside other requests.
// Computing takes no virtual time, so that stands for a long scan. No total may run during the call.
func delayTotals(n *node, d time.Duration) {
	pacer := reflect.ValueOf(partOf[totaling.Totaler](n.process, "totals")).Elem().FieldByName("pacer")
	*(*func() bool)(pacer.FieldByName("idle").Addr().UnsafePointer()) = func() bool { return false }
	*(*time.Time)(pacer.FieldByName("paidAt").Addr().UnsafePointer()) = time.Now().Add(d)
}

// sumOfRanks is the total of the records below "r/".
func sumOfRanks(timeout time.Duration) api.TotalsRequest {
	return api.TotalsRequest{Prefix: "r/", Of: []api.IndexField{{Field: "/rank"}}, Timeout: timeout}
}

// ranksOf30 is the result of sumOfRanks after fill has written 30 records.
const ranksOf30 = `[{"by":[],"count":30,"of":[{"count":30,"sum":135,"min":0,"max":9}]}]`

func (s *indexScene) total(at *node, r api.TotalsRequest) (result api.Totals, err error) {
	err = s.call(s.t.Context(), at, http.MethodPost, api.PathTotals, r, &result)
	return result, err
}

// wantTotal requires that one request gets some groups.
func (s *indexScene) wantTotal(at *node, r api.TotalsRequest, want string) {
	result, err := s.total(at, r)
	if got, _ := json.Marshal(result.Groups); err != nil || string(got) != want {
		s.fail("the total at %v is %s, want %s: %v", at, got, want, err)
	}
}

// wantRefusal requires that a total fails with a status and a code. It returns the detail.
func (s *indexScene) wantRefusal(at *node, r api.TotalsRequest, status int, code api.Code) string {
	_, err := s.total(at, r)
	problem, ok := errors.AsType[*api.Problem](err)
	if !ok || problem.Status != status || problem.Code != code {
		s.fail("the total at %v ends with %v, want %d %s", at, err, status, code)
		return ""
	}
	return problem.Detail
}

// The victim would need an hour for its part, so only a new cut without it can give the result.
func TestTotalOutlivesANode(t *testing.T) {
	for name, end := range map[string]func(*indexScene, *node){
		"kill":       func(s *indexScene, n *node) { s.kill(n, false) },
		"power loss": func(s *indexScene, n *node) { s.kill(n, true) },
		"stop":       func(s *indexScene, n *node) { s.stopNodes(n) },
	} {
		t.Run(name, func(t *testing.T) {
			playIndexes(t, indexShape(3, 3, 4), func(s *indexScene) {
				s.create(byRank("r/"))
				s.fill("r/", 30)
				victim := s.nodes[2]
				delayTotals(victim, time.Hour)
				byIndex := sumOfRanks(20 * time.Second)
				byIndex.Prefix, byIndex.Index = "", byRank("").Name
				var totals sync.WaitGroup
				for i, r := range []api.TotalsRequest{sumOfRanks(20 * time.Second), byIndex} {
					totals.Go(func() {
						began := time.Now()
						s.wantTotal(s.nodes[i], r, ranksOf30)
						if took := time.Since(began); took < time.Second || took > 15*time.Second {
							s.fail("a total has taken %v, and its node has ended after a second", took)
						}
					})
				}
				time.Sleep(time.Second) // on synctest's clock
				end(s, victim)
				totals.Wait()
			})
		})
	}
}

// A further total at the same node waits to merge, and one at another node waits for the busy node to compute.
func TestFifthTotalWaitsForATurn(t *testing.T) {
	playIndexes(t, indexShape(3, 3, 4), func(s *indexScene) {
		const delay = 10 * time.Second
		s.fill("r/", 30)
		busy := s.nodes[0]
		delayTotals(busy, delay)
		var totals sync.WaitGroup
		for range totaling.MaxRunning {
			totals.Go(func() { s.wantTotal(busy, sumOfRanks(0), ranksOf30) })
		}
		time.Sleep(time.Second) // on synctest's clock
		for _, at := range s.nodes[:2] {
			s.wantRefusal(at, sumOfRanks(2*time.Second), http.StatusServiceUnavailable, api.CodeOverloaded)
		}
		for _, at := range s.nodes[:2] {
			totals.Go(func() { s.wantTotal(at, sumOfRanks(0), ranksOf30) })
		}
		began := time.Now()
		s.commit(s.within(patience), busy, s.ranked("r/000", 0), s.ranked("r/029", 9))
		if took := time.Since(began); took > 100*time.Millisecond {
			s.fail("a transaction on the records of running totals takes %v", took)
		}
		totals.Wait()
	})
}

// The slow node notices the end of its time at its first pause. Its records are so large that this follows the first of them.
func TestTotalThatTimesOutSaysHowMuchItHasScanned(t *testing.T) {
	playIndexes(t, indexShape(3, 3, 4), func(s *indexScene) {
		fast, slow := s.nodes[0], s.nodes[1]
		s.fill("r/"+s.prefixLedBy(fast), 30)
		for i := range 3 {
			s.commit(s.within(patience), slow, padded(s.ranked(fmt.Sprint("r/", s.prefixLedBy(slow), i), 1), 512<<10))
		}
		delayTotals(slow, time.Hour)
		for _, at := range []*node{fast, slow} {
			detail := s.wantRefusal(at, sumOfRanks(2*time.Second), http.StatusServiceUnavailable, api.CodeUnavailable)
			if !strings.Contains(detail, "scanned 31 records") {
				s.fail("the total at %v has scanned 31 of 33 records, but says: %s", at, detail)
			}
		}
	})
}

// padded makes the value of a change so many bytes long.
func padded(c querycheck.Change, size int) querycheck.Change {
	c.Value += strings.Repeat(" ", size-len(c.Value))
	return c
}

// No single node has too many groups, so only the merge can notice.
func TestTotalHasAtMostTenThousandGroups(t *testing.T) {
	playScript(t, indexShape(3, 1, 4), func(w *world) {
		const most = 10_000
		s, txn := newIndexScene(w), client.NewTxn()
		for i := range most + 1 {
			txn.Put(fmt.Sprintf("r/%05d", i), fmt.Appendf(nil, `{"rank":%d}`, i))
			if i%1000 == 0 {
				s.must(errorOf(s.nodes[0].admin.Transact(s.within(patience), txn)))
				txn = client.NewTxn()
			}
		}
		r := api.TotalsRequest{Prefix: "r/", GroupBy: byRank("").Fields}
		s.wantRefusal(s.nodes[0], r, http.StatusRequestEntityTooLarge, api.CodeTooLarge)
		r.StartKey = "r/00001"
		if result, err := s.total(s.nodes[0], r); err != nil || len(result.Groups) != most {
			s.fail("a total with %d groups has %d: %v", most, len(result.Groups), err)
		}
	})
}

func TestTotalsAndFiltersWaitForTheirLevel(t *testing.T) {
	runScript(t, indexShape(3, 3, 4), func(w *world) {
		w.foundingLevel = feature.Totals - 1
		if w.form(); !w.makeWhole() {
			return
		}
		s, x := newIndexScene(w), byRank("r/")
		s.create(x)
		s.fill("r/", 30)
		where := []api.Filter{{Field: "/rank", Exists: new(true)}}
		for _, at := range s.nodes {
			s.wantRefusal(at, sumOfRanks(0), http.StatusConflict, api.CodeUpgradePending)
			s.wantRefusal(at, api.TotalsRequest{Index: x.Name}, http.StatusConflict, api.CodeUpgradePending)
			_, _, queryErr := s.page(s.within(patience), at, x.Name, api.IndexQuery{Where: where})
			listErr := s.call(s.within(patience), at, http.MethodPost, api.PathList, api.ListRequest{Where: where}, new(api.ListPage))
			if !errors.Is(queryErr, api.ErrUpgradePending) || !errors.Is(listErr, api.ErrUpgradePending) {
				s.fail("at %v a filtered query ends with %v, and a filtered listing with %v", at, queryErr, listErr)
			}
			if n, err := at.admin.Count(s.within(patience), "r/"); n != 30 {
				s.fail("the SDK counts %d of 30 keys at %v: %v", n, at, err)
			}
		}
		s.raiseLevel()
		for _, at := range s.nodes {
			s.wantTotal(at, sumOfRanks(0), ranksOf30)
		}
	})
}
