package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/storage/jobs"
)

// jobWords name each background job, and say what follows if it keeps failing.
var jobWords = map[jobs.Name]struct{ name, effect string }{
	jobs.Scrub:         {"The scrub", "Clients are not affected, but damage on the disk may stay unnoticed."},
	jobs.Comparison:    {"The comparison of replicas", "Clients are not affected, but a replica that differs may stay unnoticed."},
	jobs.Merge:         {"The compaction of tables", "Reads and writes get slower, and the disk fills up."},
	jobs.Sweep:         {"The sweep of deleted data", "Deletes free no disk space."},
	jobs.LogCompaction: {"The compaction of the raft log", "The raft log grows, and the disk fills up."},
	jobs.ChangedNames:  {"The tracking of changed keys for archives", "Under heavy writes an archive may get a gap and a full backup."},
	jobs.ChangeLog:     {"The writing of the change log", "Watchers and archives depend on the change logs of other nodes, and may get gaps."},
	jobs.Trimming:      {"The trimming of the change log", "Clients are not affected at first, but the files in changes/ fill the disk."},
	jobs.Cleanup:       {"The removal of damaged tables", "Clients are not affected, but the files in damaged/ take disk space."},
	jobs.TableRemoval:  {"The removal of replaced tables", "Clients are not affected at first, but the disk fills up until the node restarts."},
	jobs.Manifest:      {"The rewriting of the engine's MANIFEST", "Clients are not affected, but damage in that file would keep the node from starting."},
	jobs.Copy:          {"The sending of raft snapshots", "Joins, drains and moves stall, and replicas far behind do not catch up."},
	jobs.SecretFile:    {"The reading of the secret file", "The node keeps the secrets that it has, but its next start would fail."},
	jobs.Certificate:   {"The reading of the HTTPS certificate", "The node serves the old certificate until it expires, but its next start would fail."},
	jobs.AuditLog:      {"The writing of the audit log", "Clients are not affected, but lines of the audit log are missing."},
	jobs.Log:           {"The writing of the log", "Clients are not affected, but log lines are lost, and those of an audit log on standard error."},
}

// jobRemedies replace the remedy of the cause for the jobs whose files lie outside the data directory.
var jobRemedies = map[jobs.Name]string{
	jobs.SecretFile:  "Don't restart the node. Copy the file of --secret-file from another node, and let only the node's user read it.",
	jobs.Certificate: "Don't restart the node. Put a valid certificate and its key into the files of --tls-cert and --tls-key.",
	jobs.AuditLog:    "Free space on the disk of --audit-log, and check that the node's user can create and write that file.",
	jobs.Log:         "Look at the program that reads the node's standard error, or at the disk to which that goes.",
}

const keepOldDisk = `Keep the old one until "ringkv status" shows all replicas, because it may have the only copy of some keys.`

// causeWords end the sentence about a failing job, and say what to do.
var causeWords = map[jobs.Cause]struct{ because, remedy string }{
	jobs.NoSpace:    {": it lacks disk space", "Free space on the disk, or enlarge it. Look for a quota, and for a lack of inodes."},
	jobs.Damage:     {": it meets damaged data", "Look at the kernel's log for errors of the disk. If the damage stays, replace the disk. " + keepOldDisk},
	jobs.DiskError:  {": the disk returns errors", "Look at the kernel's log, and at whether the disk is mounted read-only. Replace a disk that fails. " + keepOldDisk},
	jobs.Permission: {": access to a file is denied", "Give all files in the data directory to the user who runs the node."},
	jobs.OpenFiles:  {": too many files are open", "Raise the limit of open files (ulimit -n). When all other nodes run, restart the node."},
	jobs.Peers:      {": other nodes do not take part", "Look at the logs of the other nodes, and at the network between them."},
}

// checkJobs finds background jobs that keep failing. The nodes leave out the failures that another problem explains.
func checkJobs(f *Facts) (Check, []Problem) {
	groups := make(map[string]*alike) // by summary
	for i := range f.Nodes {
		n := &f.Nodes[i]
		if n.Figures == nil {
			continue
		}
		for _, failure := range n.Figures.FailingJobs {
			many := jobFails(failure)
			if groups[many.summary] == nil {
				groups[many.summary] = many
			}
			groups[many.summary].add(Problem{
				Code: "job_failing", State: Warning, Subject: n.Name, Since: f.Now.Add(-failure.For),
				Summary: fmt.Sprintf(many.summary, n.Name), Effect: many.effect, Steps: many.steps,
			})
		}
	}
	var problems []Problem
	for _, summary := range slices.Sorted(maps.Keys(groups)) {
		problems = append(problems, groups[summary].grouped()...)
	}
	return Check{}, problems
}

// jobFails returns the words for a failure. A node with a newer build may name a job or a cause that has none here.
func jobFails(failure jobs.Failure) *alike {
	job, cause := jobWords[failure.Job], causeWords[failure.Cause]
	if failure.Peer != "" {
		cause.because = ": " + strings.ReplaceAll(failure.Peer, "%", "%%") + " does not take part" // the summary is a format
		cause.remedy = "Look at the log of " + failure.Peer + ", and check that its --advertise address leads to it and to no other machine."
	}
	a := &alike{
		summary: cmp.Or(job.name, "The background job "+string(failure.Job)) + " keeps failing on %s" + cause.because + ".",
		effect:  cmp.Or(job.effect, "Its work is not done."),
		steps:   []Step{{Text: `Look for "a background job keeps failing" in the node's log: that line has the error. The node tries again by itself.`}},
	}
	if failure.Job == jobs.Log { // the line with the error is lost too
		a.steps = nil
	}
	if remedy := cmp.Or(jobRemedies[failure.Job], cause.remedy); remedy != "" {
		a.steps = slices.Insert(a.steps, 0, Step{Text: remedy})
	}
	return a
}
