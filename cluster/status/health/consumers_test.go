package health_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/reports"
	"github.com/ringkv/ringkv/cluster/status/health"
)

func group(positions string, lag time.Duration, workers, failing, stopped int) reports.Group {
	return reports.Group{Positions: positions, Figures: reports.Figures{Lag: lag, MaxLag: time.Minute, Workers: workers, Failing: failing, Stopped: stopped}}
}

func wellGroups(n int) []reports.Group {
	return slices.Repeat([]reports.Group{group("a/", 0, 1, 0, 0)}, n)
}

func TestConsumerGroups(t *testing.T) {
	silent, zero, stopped := group("my group/", 5*time.Minute, 0, 0, 0), group("a/\x00/", time.Hour, 0, 0, 0), group("a/", 0, 1, 0, 2)
	silent.SilentFor, zero.SilentFor, stopped.StoppedFor = 4*time.Minute, time.Hour, time.Hour
	var all []reports.Group
	for i := range 256 {
		all = append(all, group(fmt.Sprint(i, "/"), time.Duration(2+i%7)*time.Minute, 1, 0, i%2))
	}
	for name, c := range map[string]struct {
		groups []reports.Group
		want   string
	}{
		"none":            {nil, ""},
		"at its limit":    {[]reports.Group{group("a/", time.Minute, 1, 3, 0)}, "ok: 1 monitored, 0 behind, 0 with stopped journals"},
		"the most groups": {wellGroups(4096), "ok: 4096 monitored, 0 behind, 0 with stopped journals"},
		"too many": {wellGroups(4097), `warning: 4097 monitored, 0 behind, 0 with stopped journals
too_many_groups for 0s: The cluster has 4097 consumer groups.
They all work, but metrics show only 4096, a silent one is noticed later, and each step of retention reads all.
- group list
- group delete P`},
		"behind": {[]reports.Group{group("a/", 3*time.Minute, 2, 3, 0), group("b/", 0, 1, 0, 0)}, `warning: 2 monitored, 1 behind, 0 with stopped journals
group_behind for 2m0s: The consumer group a/ is 3 minutes behind, with 2 workers.
Appends succeed and entries are kept, but their handling is late. Its last report has 3 failing journals.
- group list
- journal list PREFIX --positions a/ --problems
- Fix what fails. If nothing does, check that the workers do not keep restarting, or start more.`},
		"silent": {[]reports.Group{silent}, `warning: 1 monitored, 1 behind, 0 with stopped journals
group_behind for 4m0s: No worker of the consumer group $'my\x20group/' has reported for 4 minutes.
Appends succeed and entries are kept, but their handling is late.
- Check that the group's workers run and reach the cluster. Start them if not. Workers that run only now and then need a longer MaxLag, and those of 0.9.0 report only if they have one.
- group list
- journal list PREFIX --positions $'my\x20group/' --problems
- group delete $'my\x20group/'`},
		"a zero byte": {[]reports.Group{zero}, `warning: 1 monitored, 1 behind, 0 with stopped journals
group_behind for 59m0s: No worker of the consumer group $'a/\x00/' has reported for 60 minutes.
Appends succeed and entries are kept, but their handling is late.
- Check that the group's workers run and reach the cluster. Start them if not. Workers that run only now and then need a longer MaxLag, and those of 0.9.0 report only if they have one.
- group list
- journal list PREFIX --positions $'a/\x00/' --problems
- If a group will never run again, delete it. Retention then no longer keeps its entries. A command can't take the zero byte in this group's name, so that needs a program.`},
		"stopped": {[]reports.Group{stopped}, `warning: 1 monitored, 0 behind, 1 with stopped journals
group_stopped for 1h0m0s: The consumer group a/ has stopped at 2 journals.
The entries of a stopped journal wait for an operator. Other journals go on.
- group list
- journal list PREFIX --positions a/ --problems
- If a backup has the missing entries, restore them. A trimmed journal then continues by itself.
- group rollback a/ FILE
- group skip a/`},
		"all": {all, `warning: 256 monitored, 256 behind, 128 with stopped journals
group_behind for 7m0s: 256 consumer groups are behind.
Appends succeed and entries are kept, but their handling is late.
- Do the following for each group P: 0/, 1/, 2/, 3/ and 252 others. The dashboard and "ringkv group list" show all.
- Check that the group's workers run and reach the cluster. Start them if not. Workers that run only now and then need a longer MaxLag, and those of 0.9.0 report only if they have one.
- group list
- journal list PREFIX --positions P --problems
- group delete P
group_stopped for 0s: 128 consumer groups have stopped journals.
The entries of a stopped journal wait for an operator. Other journals go on.
- Do the following for each group P: 1/, 3/, 5/, 7/ and 124 others. The dashboard and "ringkv group list" show all.
- group list
- journal list PREFIX --positions P --problems
- If a backup has the missing entries, restore them. A trimmed journal then continues by itself.
- group rollback P FILE
- group skip P`},
	} {
		f := cluster(3)
		f.ConsumerGroups = c.groups
		if got := groupsText(health.Judge(f)); got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", name, got, c.want)
		}
	}
}

// groupsText has the check of consumer groups and all problems. A step is its action, if it has one.
func groupsText(r health.Report) string {
	var lines []string
	if i := slices.IndexFunc(r.Checks, func(c health.Check) bool { return c.Code == "consumer_groups" }); i >= 0 {
		lines = append(lines, fmt.Sprintf("%s: %s", r.Checks[i].State, r.Checks[i].Summary))
	}
	for i := range r.Problems {
		p := &r.Problems[i]
		lines = append(lines, fmt.Sprintf("%s for %v: %s", p.Code, now.Sub(cmp.Or(p.Since, now)), p.Summary), p.Effect)
		for _, s := range p.Steps {
			lines = append(lines, "- "+cmp.Or(s.Action, s.Text))
		}
	}
	return strings.Join(lines, "\n")
}
