package measure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
)

// shop is a cluster that serves crowds, with the outcomes of all their requests.
type shop struct {
	*fleet.Fleet
	cgroups []sizetest.Cgroup
	books   map[string]*book // by the name of the load
}

// book has the outcomes of a load, also those outside the measured times.
type book struct {
	crowdLoad
	outcomes
}

type outcomes struct{ committed, refused, unknown int }

func (o *outcomes) count(err error) {
	switch {
	case err == nil:
		o.committed++
	case errors.Is(err, client.ErrUnknownOutcome):
		o.unknown++
	default:
		o.refused++
	}
}

// crowdResult describes the requests that ended within the measured time.
type crowdResult struct {
	outcomes
	firstError         error
	latencies          []time.Duration // of commits
	elapsed            time.Duration
	nodeCPU, clientCPU time.Duration
}

func (r *crowdResult) add(o *crowdResult) {
	r.outcomes = outcomes{r.committed + o.committed, r.refused + o.refused, r.unknown + o.unknown}
	r.firstError = cmp.Or(r.firstError, o.firstError)
	r.latencies = append(r.latencies, o.latencies...)
	r.elapsed += o.elapsed
	r.nodeCPU += o.nodeCPU
	r.clientCPU += o.clientCPU
}

func (r *crowdResult) rate() float64 { return float64(r.committed) / r.elapsed.Seconds() }

// cpuPerCommit is in microseconds, of all nodes together.
func (r *crowdResult) cpuPerCommit() float64 {
	return float64(r.nodeCPU.Microseconds()) / float64(r.committed)
}

// latency returns a quantile in milliseconds.
func (r *crowdResult) latency(q float64) float64 {
	if len(r.latencies) == 0 {
		return 0
	}
	slices.Sort(r.latencies)
	return 1000 * r.latencies[int(q*float64(len(r.latencies)))].Seconds()
}

// openShop starts three nodes of a program, and then limits each to so many cores; 0 means no limit.
func openShop(t *testing.T, program string, cores float64) *shop {
	s := &shop{books: map[string]*book{}}
	if cores > 0 { // before the fleet, so that the nodes end first
		s.cgroups = []sizetest.Cgroup{sizetest.NewCPUCgroup(t), sizetest.NewCPUCgroup(t), sizetest.NewCPUCgroup(t)}
	}
	s.Fleet = fleet.New(t, 3)
	s.Use(program, 0, 1, 2)
	for i, c := range s.cgroups {
		s.Use(c.Confine(t, program), i)
	}
	s.OpenRedisPorts()
	s.Extra = []string{"--partitions", "64"}
	s.StartAll()
	s.limitCPU(cores)
	return s
}

func (s *shop) limitCPU(cores float64) {
	for _, c := range s.cgroups {
		if err := c.LimitCPU(cores); err != nil {
			s.T.Fatal(err)
		}
	}
}

// measure runs a load, and prints its figures. The default warm-up of a large crowd outlasts the timeout of a transaction: a queue may
// collapse only when its first requests expire.
func (s *shop) measure(l crowdLoad, clients int) *crowdResult {
	warmup := max(*crowdWarmup/6, *crowdWarmup*time.Duration(clients)/2000)
	var profiles sync.WaitGroup
	defer profiles.Wait()
	if *crowdProfiles != "" {
		for _, n := range s.Nodes {
			profiles.Go(func() {
				s.Pause(warmup)
				if err := saveProfile(n, fmt.Sprintf("%s-%s-%d-%s.pprof", s.T.Name(), l.name, clients, n.Name)); err != nil {
					s.T.Errorf("profile %s: %v", n.Name, err)
				}
			})
		}
	}
	r := s.run(l, clients, warmup, *crowdFor)
	s.printResult(l.name, clients, r)
	return r
}

// run is a closed loop: each client waits for its answer, and pauses for about a second after a failure. It returns after the last answer.
func (s *shop) run(l crowdLoad, clients int, warmup, measured time.Duration) *crowdResult {
	b := cmp.Or(s.books[l.name], &book{crowdLoad: l})
	s.books[l.name] = b
	r, from := &crowdResult{elapsed: measured}, time.Now().Add(warmup)
	end := from.Add(measured)
	var mu sync.Mutex // guards the outcomes of b and r
	record := func(began, ended time.Time, err error) {
		mu.Lock()
		defer mu.Unlock()
		b.count(err)
		if ended.Before(from) || ended.After(end) {
			return
		}
		r.count(err)
		r.firstError = cmp.Or(r.firstError, err)
		if err == nil {
			r.latencies = append(r.latencies, ended.Sub(began))
		}
	}
	ctx, cancel := context.WithDeadline(s.T.Context(), end)
	defer cancel()
	var crowd sync.WaitGroup
	defer crowd.Wait()
	for i := range clients {
		crowd.Go(func() {
			c := &buyer{crowd: ctx, node: s.Nodes[i%len(s.Nodes)], prefix: l.name + "/"}
			defer c.close()
			for ctx.Err() == nil {
				began := time.Now()
				err := l.send(c)
				record(began, time.Now(), err)
				if err != nil {
					routine.Sleep(ctx, time.Second/2+rand.N(time.Second))
				}
			}
		})
	}
	s.Pause(time.Until(from))
	nodes, own := cpuTime(s.Fleet), process.OwnCPU()
	<-ctx.Done()
	r.nodeCPU, r.clientCPU = cpuTime(s.Fleet)-nodes, process.OwnCPU()-own
	return r
}

func (s *shop) print(format string, args ...any) { fmt.Fprintf(s.T.Output(), format+"\n", args...) }

func (s *shop) printResult(name string, clients int, r *crowdResult) {
	percent := 100 / float64(max(1, r.committed+r.refused+r.unknown))
	s.print("%-28s %4d clients %6.0f/s  refused %4.1f %%  unknown %4.1f %%  p50 %7.2f ms  p99 %4.0f ms  %5.0f µs a commit  cores: nodes %.2f, clients %.2f",
		name, clients, r.rate(), percent*float64(r.refused), percent*float64(r.unknown), r.latency(0.5), r.latency(0.99), r.cpuPerCommit(),
		r.nodeCPU.Seconds()/r.elapsed.Seconds(), r.clientCPU.Seconds()/r.elapsed.Seconds())
	if r.firstError != nil {
		s.print("    first failure: %.200s", strings.TrimSpace(r.firstError.Error()))
	}
}

func saveProfile(n *fleet.Node, name string) error {
	seconds := min(max(1, int(crowdFor.Seconds())), api.MaxProfileSeconds)
	resp, err := n.HTTPClient(time.Minute).Get(n.URL(fmt.Sprintf("%s?%s=%d", api.PathProfile, api.QuerySeconds, seconds)))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	profile, err := io.ReadAll(resp.Body)
	path := filepath.Join(*crowdProfiles, strings.ReplaceAll(strings.TrimPrefix(name, "TestCrowds/"), "/", "-"))
	return errors.Join(err, os.MkdirAll(*crowdProfiles, 0o700), os.WriteFile(path, profile, 0o600))
}

// checkSums compares the keys of each load with its outcomes.
func (s *shop) checkSums() {
	s.limitCPU(0)
	c := s.Client()
	defer c.Close()
	for _, b := range s.books {
		err := b.check(s.T.Context(), c)
		if err != nil && b.unknown > 0 { // one of those may have committed during the listing
			s.Pause(2 * api.DefaultTxnTimeout)
			err = b.check(s.T.Context(), c)
		}
		if err != nil {
			s.T.Errorf("%s: %v", b.name, err)
		}
	}
}

// check requires that the sums are the effect of all committed requests, and of some with unknown outcomes.
func (b *book) check(ctx context.Context, c *client.Client) error {
	sums := map[string]int{}
	for kind := range b.effect {
		sums[kind] = 0
		for item, err := range c.List(ctx, client.ListOptions{Prefix: b.name + "/" + kind, PageSize: 1000}) {
			n, notNumber := strconv.Atoi(string(item.Value))
			if err := cmp.Or(err, notNumber); err != nil {
				return err
			}
			sums[kind] += n
		}
	}
	for n := b.committed; n <= b.committed+b.unknown; n++ {
		if maps.EqualFunc(sums, b.effect, func(sum, each int) bool { return sum == n*each }) {
			return nil
		}
	}
	return fmt.Errorf("the sums are %v after the outcomes %+v, and a commit adds %v", sums, b.outcomes, b.effect)
}
