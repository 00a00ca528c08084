package health_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/storage/jobs"
)

func TestFailingJobIsNamedWithNodeCauseAndRemedy(t *testing.T) {
	f := cluster(3)
	f.Nodes[1].Figures.FailingJobs = []jobs.Failure{{Job: jobs.Scrub, Cause: jobs.OpenFiles, For: time.Hour}}
	r := health.Judge(f)
	if len(r.Problems) != 1 {
		t.Fatalf("%+v", r)
	}
	p := r.Problems[0]
	if p.Code != "job_failing" || p.State != health.Warning || p.Subject != "n2" || !p.Since.Equal(now.Add(-time.Hour)) ||
		p.Summary != "The scrub keeps failing on n2: too many files are open." || !strings.Contains(p.Steps[0].Text, "ulimit -n") {
		t.Errorf("%+v", p)
	}
}

func TestFailingJobsOfManyNodesAndOfNewerBuilds(t *testing.T) {
	f := cluster(6)
	for i := range f.Nodes {
		f.Nodes[i].Figures.FailingJobs = []jobs.Failure{{Job: jobs.Merge, Cause: jobs.NoSpace}}
	}
	f.Nodes[0].Figures.FailingJobs = []jobs.Failure{{Job: "polish", Cause: "rain"}}
	var got []string
	for _, p := range health.Judge(f).Problems {
		got = append(got, p.Summary)
	}
	want := []string{"The background job polish keeps failing on n1.", "The compaction of tables keeps failing on 5 nodes: it lacks disk space."}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestRemedyNamesTheFileOutsideTheDataDirectory(t *testing.T) {
	for job, want := range map[jobs.Name]string{
		jobs.SecretFile: "--secret-file", jobs.Certificate: "--tls-key", jobs.AuditLog: "--audit-log", jobs.Log: "standard error",
	} {
		f := cluster(3)
		f.Nodes[1].Figures.FailingJobs = []jobs.Failure{{Job: job, Cause: jobs.Permission}}
		if r := health.Judge(f); len(r.Problems) != 1 || !strings.Contains(r.Problems[0].Steps[0].Text, want) {
			t.Errorf("%s: %+v, want a first step with %q", job, r.Problems, want)
		}
	}
}
