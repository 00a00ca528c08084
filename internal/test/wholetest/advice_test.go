//go:build unix

package wholetest

import (
	"fmt"
	"go/ast"
	"go/parser"
	gotoken "go/token"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
)

// adviceCase is a problem of health, whose steps a test follows.
type adviceCase struct {
	name     string
	zones    string // a letter for each node, which is its zone; "-" is none
	replicas int
	// codes are the problems whose steps the operator follows, in this order. Each must appear, and health must be well after the last.
	codes []string
	cause func(*adviser)
	// skips are the beginnings of the steps that do not apply to this case. The operator does the first of the others that changes something.
	skips []string
}

// notFollowed are the problems without a case, with the reason.
var notFollowed = map[string]string{
	"no_leader":           "The first step is to wait. Beside damaged replicas it is to start nodes, as for damaged_replicas.",
	"node_silent":         "The only step is to look at the node.",
	"metadata_behind":     "The steps are to look at the network and at the disk.",
	"slowed_writes":       "The first step is to wait. TestRandomSlowFollowers shows that the copy ends.",
	"refused_writes":      "The first step is to look at the other problems.",
	"refused_connections": "The first step is to check a client program.",
	"redis_hangups":       "The first step is to check the data of a client program.",
	"misfits_met":         "The steps correct the data of a client program. TestMisfitsThatARequestMeetsWarn in the package server does so.",
	"busy_client":         "The first step is to look at the client's work.",
	"too_many_groups":     "The first step is to look for abandoned groups. The next one is the last of group_behind.",
	"unequal_replicas":    "The first step is to wait.",
	"standby_clock":       "The first step is that of standby_behind. The next one sets a clock, and all programs of a run share one.",
	"wrong_address":       "A run has no host names. TestHealthNamesAnAddressThatLeadsToAnotherNode in the package cluster does the step.",
	"cpu_throttled":       "A run has no CPU quota. TestHealthNamesANodeThatIsThrottledForMinutes in the package cluster ends one.",
	"certificate":         "Only a real process reads certificate files. TestOwnCertificate in the system tests replaces them.",
	"vacuum_failed":       "The step is to resolve the cause. TestRefusedVacuumWarnsUntilOneSucceeds in the package cluster does it.",
	"job_failing":         "The steps change the machine. TestHealthTellsOfFilesThatKeepFailing in the system tests does those for files.",
}

func adviceCases() []adviceCase {
	return slices.Concat(adviceAboutNodes(), adviceAboutZones(), adviceAboutArchives(), adviceAboutStandbys(), adviceAboutGroups(), adviceAboutIndexes())
}

// An operator does what health says. That must lose no acknowledged write and no protection, and must end the problem.
func TestAdviceIsSafeToFollow(t *testing.T) {
	for _, c := range adviceCases() {
		t.Run(c.name, func(t *testing.T) {
			s := quick(shape{seed: 1, nodes: len(c.zones), replicas: c.replicas, partitions: 4})
			s.deadAfter, s.scrubInterval = zoneDeadAfter, time.Minute
			runScript(t, s, func(w *world) {
				a := &adviser{world: w, written: map[string]string{}, remedies: map[string]func(){}}
				defer a.stopPrograms()
				a.formIn(c.zones)
				a.write()
				c.cause(a)
				for _, code := range c.codes {
					a.follow(code, c.skips)
				}
				a.wantWell()
			})
		})
	}
}

func TestEveryProblemIsFollowedOrHasAReason(t *testing.T) {
	followed := map[string]bool{}
	for _, c := range adviceCases() {
		for _, code := range c.codes {
			followed[code] = true
		}
	}
	codes := problemCodes(t)
	for _, code := range codes {
		if followed[code] == (notFollowed[code] != "") {
			t.Errorf("the problem %s needs either a case in adviceCases or a reason in notFollowed", code)
		}
	}
	for code := range notFollowed {
		if !slices.Contains(codes, code) {
			t.Errorf("health has no problem %s", code)
		}
	}
}

// problemCodes returns the codes in the source of health: the values of the field Code in all literals but those of a Check.
func problemCodes(t *testing.T) []string {
	paths, err := filepath.Glob("../../../cluster/status/health/*.go")
	if err != nil {
		t.Fatal(err)
	}
	codes := map[string]bool{"busy_client": true} // the constant codeBusyClient
	for _, path := range slices.DeleteFunc(paths, func(p string) bool { return strings.HasSuffix(p, "_test.go") }) {
		file, err := parser.ParseFile(gotoken.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if literal, ok := n.(*ast.CompositeLit); ok {
				return fmt.Sprint(literal.Type) != "Check"
			}
			field, ok := n.(*ast.KeyValueExpr)
			if !ok || fmt.Sprint(field.Key) != "Code" {
				return true
			}
			if text, ok := field.Value.(*ast.BasicLit); ok {
				code, _ := strconv.Unquote(text.Value)
				codes[code] = true
			} else if name, ok := field.Value.(*ast.Ident); ok && name.Name != "codeBusyClient" {
				t.Errorf("%s: this test does not know the value of %s", path, name)
			}
			return false
		})
	}
	return slices.Sorted(maps.Keys(codes))
}

// adviser is the operator of a case.
type adviser struct {
	*world                     // the cluster whose health the operator reads
	written  map[string]string // the acknowledged writes
	remedies map[string]func() // the steps that only this case can do, by a part of their text
	programs []func()          // stop the programs that run beside the cluster
}

func (a *adviser) formIn(zones string) {
	for _, zone := range zones {
		a.addNode().zone = strings.Trim(string(zone), "-")
	}
	for _, n := range a.nodes {
		if len(a.nodes) > 1 {
			n.join, n.expect = a.gossipAddrs(), len(a.nodes)
		}
		a.start(n)
	}
	a.must(a.await(a.allReady))
	a.pass(5 * time.Second)
}

// run notes a program that runs until the case ends.
func (a *adviser) run(stop func()) { a.programs = append(a.programs, stop) }

func (a *adviser) stopPrograms() {
	for _, stop := range slices.Backward(a.programs) {
		stop()
	}
}

// at returns the node that the operator asks.
func (a *adviser) at() *node { return a.filter((*node).running)[0] }

// write puts a new key into each partition, and notes those that are acknowledged.
func (a *adviser) write() {
	for _, tag := range a.probeKeys() {
		key, value := fmt.Sprintf("written/{%s}/%d", tag, len(a.written)), a.now().String()
		if _, err := a.at().admin.Put(a.within(time.Second), key, []byte(value)); err == nil {
			a.written[key] = value
		}
	}
}

// follow waits for a problem, and does the first of its steps that applies and changes something.
func (a *adviser) follow(code string, skips []string) {
	var problem api.HealthProblem
	err := a.await(func() error {
		h := a.healthAt(a.at())
		i := slices.IndexFunc(h.Problems, func(p api.HealthProblem) bool { return p.Code == code })
		if i < 0 {
			return fmt.Errorf("health has no %s: %+v", code, h.Problems)
		}
		problem = h.Problems[i]
		return nil
	})
	if err != nil {
		a.fail("%v", err)
	}
	if a.failed() {
		return
	}
	a.write()
	before := a.protection()
	for _, step := range problem.Steps {
		if slices.ContainsFunc(skips, func(s string) bool { return strings.HasPrefix(step.Text, s) }) || !a.do(step) {
			continue
		}
		a.event("%s: the operator has followed %q", code, step.Text)
		a.pass(20 * time.Second)
		if after := a.protection(); after.nodes < before.nodes || before.zone && !after.zone {
			a.fail("after %q the cluster survives the loss of %+v, and before it that of %+v", step.Text, after, before)
		}
		return
	}
	a.fail("no step of %s changes anything: %+v", code, problem.Steps)
}

// survivable says what a cluster can lose, and still have a majority in every group.
type survivable struct {
	nodes int  // any so many; negative if a group has no majority
	zone  bool // any one
}

// protection judges the voters that the leaders know by the processes and the zones that the run knows.
func (a *adviser) protection() survivable {
	running := map[string]*node{} // by ID
	members := a.filter(func(n *node) bool { return n.running() && n.process.runsAsMember() })
	for _, n := range members {
		running[fmt.Sprint(n.process.node.Load().ID())] = n
	}
	s, groups := survivable{nodes: len(members), zone: true}, 0
	for _, leader := range members {
		for _, g := range leader.process.led(a.within(patience)).members {
			groups++
			spare, inZone := -len(g.Voters)/2-1, map[string]int{}
			for _, id := range g.Voters {
				if n := running[fmt.Sprint(id)]; n != nil && !slices.Contains(g.Behind, id) {
					spare++
					inZone[n.zone]++
				}
			}
			s.nodes = min(s.nodes, spare)
			s.zone = s.zone && inZone[""] == 0 && slices.Max(slices.Collect(maps.Values(inZone))) <= spare
		}
	}
	if groups <= a.shape.partitions {
		return survivable{nodes: -1}
	}
	return s
}

func (a *adviser) awaitNoProblem() {
	err := a.await(func() error {
		if h := a.healthAt(a.at()); h.State != api.HealthOK {
			return fmt.Errorf("the advice was followed, but health says: %+v", h.Problems)
		}
		return nil
	})
	if err != nil {
		a.fail("%v", err)
	}
}

// wantWell requires that all problems end, and that the cluster has all acknowledged writes.
func (a *adviser) wantWell() {
	a.awaitNoProblem()
	if len(a.written) == 0 {
		a.fail("no write was acknowledged")
	}
	for key, value := range a.written {
		if item, err := a.at().admin.Get(a.within(patience), key); !a.failed() && (err != nil || string(item.Value) != value) {
			a.fail("%s is %q, want %q: %v", key, item.Value, value, err)
		}
	}
}
