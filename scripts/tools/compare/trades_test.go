package main

import (
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
)

func TestCheckTotals(t *testing.T) {
	const stocks, money = 100 * plenty, wallets * plenty
	for name, test := range map[string]struct {
		found   totals
		unknown int
		ok      bool
	}{
		"ten carts":                {totals{stocks - 30, money - 10, 10}, 0, true},
		"an unknown one as well":   {totals{stocks - 33, money - 11, 11}, 2, true},
		"doubled":                  {totals{stocks - 33, money - 11, 11}, 0, false},
		"lost":                     {totals{stocks - 27, money - 9, 9}, 2, false},
		"oversold":                 {totals{stocks - 29, money - 10, 10}, 2, false},
		"unpaid":                   {totals{stocks - 30, money - 9, 10}, 2, false},
		"a part of an unknown one": {totals{stocks - 33, money - 10, 10}, 2, false},
	} {
		if err := cart.check(test.found, outcomes{committed: 10, refused: 5, unknown: test.unknown}); (err == nil) != test.ok {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := fewTransfer.check(totals{stocks: 20*plenty - 1}, outcomes{committed: 10}); err == nil {
		t.Error("half of a transfer has passed")
	}
}

// TestPostOutcomes shows that a failure counts as unknown unless the node says that nothing has happened.
func TestPostOutcomes(t *testing.T) {
	for body, unknown := range map[string]bool{`{"outcome":"aborted"}`: false, `{"outcome":"unknown"}`: true, "cut": true} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, body, http.StatusServiceUnavailable)
		}))
		s, err := openHTTP([]string{strings.TrimPrefix(node.URL, "http://")}, partitions)
		if err != nil {
			t.Fatal(err)
		}
		if err := post(t.Context(), s, nil); err == nil || errors.Is(err, api.ErrUnknownOutcome) != unknown {
			t.Errorf("%s: %v", body, err)
		}
		node.Close()
	}
}

func TestReadRequests(t *testing.T) {
	const log = "0 1 700 0 99 999999\n0 2 800 0 100 5\n1 1 failed 0 100 6\n1 2 unknown 0 100 7\n0 3 900 0 102 1\n"
	w, err := readRequests(log, time.Unix(100, 0), 2*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	if w.outcomes != (outcomes{3, 1, 1}) || !slices.Equal(w.done, []operation{{ended: 5, took: 800}}) {
		t.Errorf("outcomes %+v, measured %+v", w.outcomes, w.done)
	}
	if _, err := readRequests("0 1 skipped 0 100 5\n", time.Unix(100, 0), time.Second); err == nil {
		t.Error("read a line without a latency")
	}
}

func TestJudgeOutage(t *testing.T) {
	for name, test := range map[string]struct {
		after []float64
		want  outage
	}{
		"no dip":       {[]float64{70, 100, 80}, outage{before: 100, after: 90}},
		"a second dip": {[]float64{0, 100, 69, 100, 100}, outage{before: 100, after: 100, back: 1.5}},
		"not back":     {[]float64{100, 100, 0}, outage{before: 100, after: 50, back: math.Inf(1)}},
	} {
		if got := judgeOutage([]float64{90, 110}, test.after); got != test.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestCompareToBest(t *testing.T) {
	var tab table
	for what, ops := range map[string][2]int{"few": {200, 10}, "many": {50, 20}} {
		tab.add(what, ringkv(""), &result{elapsed: time.Second, ops: ops[0]})
		tab.add(what, otherBuild{}, &result{elapsed: time.Second, ops: ops[1]})
	}
	compareToBest(tab.rows)
	for s, want := range map[side]float64{{"few", "ringkv"}: 1, {"many", "ringkv"}: 0.25, {"few", otherBuild{}.name()}: 0.5} {
		if got := tab.find(s).median(gain.value); got != want {
			t.Errorf("%v has %v of the best rate, want %v", s, got, want)
		}
	}
}

func TestCheckChanges(t *testing.T) {
	const hit = 95_163 // by 100,000 draws among a million
	for name, test := range map[string]struct {
		changed, unknown int
		ok               bool
	}{
		"the mean":                {hit, 0, true},
		"unknown ones as well":    {hit + 4000, 5000, true},
		"none":                    {0, 0, false},
		"one in a hundred lost":   {hit - hit/100, 5000, false},
		"more than all the draws": {100_001, 0, false},
	} {
		if err := checkChanges(test.changed, outcomes{committed: 100_000, unknown: test.unknown}); (err == nil) != test.ok {
			t.Errorf("%s: %v", name, err)
		}
	}
}
