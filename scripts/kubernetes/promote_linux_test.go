package kubernetes_test

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
)

// TestPromotionRunsOnlyOnRequest shows that neither "kubectl apply" nor a retry starts a promotion.
func TestPromotionRunsOnlyOnRequest(t *testing.T) {
	forEachJob(t, func(t *testing.T, _ *manifests, cron batch.CronJobSpec) { checkRunsOnlyOnRequest(t, cron) })
}

func forEachJob(t *testing.T, test func(*testing.T, *manifests, batch.CronJobSpec)) {
	m := build(t, "standby")
	for _, name := range []string{"ringkv-promote", "ringkv-switchover"} {
		t.Run(name, func(t *testing.T) { test(t, m, m.jobs[name].Spec) })
	}
}

func checkRunsOnlyOnRequest(t *testing.T, cron batch.CronJobSpec) {
	if cron.Suspend == nil || !*cron.Suspend {
		t.Error("the CronJob is not suspended")
	}
	job := cron.JobTemplate.Spec
	if job.BackoffLimit == nil || *job.BackoffLimit != 0 || job.Template.Spec.RestartPolicy != core.RestartPolicyNever {
		t.Errorf("a failed promotion is retried: backoffLimit %v, restartPolicy %s", job.BackoffLimit, job.Template.Spec.RestartPolicy)
	}
	if job.ActiveDeadlineSeconds != nil || job.Template.Spec.ActiveDeadlineSeconds != nil {
		t.Error("a deadline could end every attempt to promote a large standby")
	}
}

// promotionGuides have the commands for the Job.
var promotionGuides = []string{"../../docs/standby-reference.md", "../../deploy/kubernetes/standby/kustomization.yaml"}

// findInGuide returns the first group of each match of a pattern. There must be one.
func findInGuide(t *testing.T, guide, pattern string) (found []string) {
	text, err := os.ReadFile(guide)
	for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
		found = append(found, string(match[1]))
	}
	if len(found) == 0 {
		t.Fatalf("%s has no %s: %v", guide, pattern, err)
	}
	return found
}

// "kubectl create job --from" makes the CronJob the owner of the Job, whose log has the number of the restore point.
func TestCleanUpKeepsTheLogOfThePromotion(t *testing.T) {
	for _, guide := range promotionGuides {
		for _, command := range findInGuide(t, guide, "(kubectl delete [^`\n]*cronjob[^`\n]*)") {
			if command != "kubectl delete cronjob/ringkv-promote cronjob/ringkv-switchover --cascade=orphan" {
				t.Errorf("%s: %q deletes the Job too, or keeps the follower", guide, command)
			}
		}
	}
}

// requested returns the variables that the guides set for a failover, with the changes.
func requested(t *testing.T, changes ...string) map[string]string {
	const pattern = `kubectl set env --local -f - -o yaml (MODE=.*) \| kubectl create`
	words := findInGuide(t, promotionGuides[0], pattern)[0]
	if other := findInGuide(t, promotionGuides[1], pattern)[0]; other != words {
		t.Errorf("the guides set %q and %q", words, other)
	}
	out, err := exec.Command("sh", "-c", "echo "+words).Output()
	if err != nil {
		t.Fatal(err)
	}
	set := make(map[string]string)
	for _, word := range append(strings.Fields(string(out)), changes...) {
		name, value, _ := strings.Cut(word, "=")
		set[name] = value
	}
	return set
}

// TestPromotionIsLikeTheFollower shows that each Job has the follower's image, secrets, nodes and limits, and labels of its own.
func TestPromotionIsLikeTheFollower(t *testing.T) {
	forEachJob(t, checkLikeTheFollower)
}

func checkLikeTheFollower(t *testing.T, m *manifests, cron batch.CronJobSpec) {
	follower, job := m.client.Spec.Template, cron.JobTemplate.Spec.Template
	const name = "app.kubernetes.io/name"
	if job.Labels[name] == follower.Labels[name] || job.Labels[name] == m.set.Spec.Template.Labels[name] {
		t.Errorf("the Job's pod has the labels %v", job.Labels)
	}
	job.Spec.RestartPolicy = follower.Spec.RestartPolicy
	c, like := &job.Spec.Containers[0], follower.Spec.Containers[0]
	c.Name, c.Args = like.Name, like.Args
	c.Env = slices.DeleteFunc(c.Env, func(v core.EnvVar) bool { return !strings.HasPrefix(v.Name, "RINGKV_") })
	if !reflect.DeepEqual(job.Spec, follower.Spec) {
		t.Errorf("the Job's pod is\n%v\nand the follower's\n%v", &job.Spec, &follower.Spec)
	}
}

// testKey is an age identity of 32 equal bytes.
const testKey = "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX"

// TestPromotion runs the follower and the Job on an encrypted archive, with the variables of docs/standby-reference.md. The follower has
// ended when the Job starts.
func TestPromotion(t *testing.T) {
	c := newCluster(t)
	m := build(t, "standby", "standby-encrypted")
	follower := m.client.Spec.Template.Spec.Containers[0]
	promote := m.jobs["ringkv-promote"].Spec.JobTemplate.Spec.Template.Spec.Containers[0]
	switchover := m.jobs["ringkv-switchover"].Spec.JobTemplate.Spec.Template.Spec.Containers[0]
	key, target := filepath.Join(c.dir, "archive.key"), filepath.Join(c.dir, "archive")
	if err := os.WriteFile(key, []byte(testKey), 0o600); err != nil {
		t.Fatal(err)
	}
	source := c.startSite(1)
	source.await("", "put", "greeting", "hello")
	source.background(source.command("archive", "run", target, "--key-file", key, "--max-lag", "10s")) // each check waits for half of it
	source.await("", "archive", "extract", target, filepath.Join(c.dir, "first.backup"), "--at", "latest", "--key-file", key)

	lost, from := filepath.Join(c.dir, "lost"), "SOURCE="+source.node
	late := "REQUESTED_AT=" + time.Now().Add(-3*time.Hour).Format(time.RFC3339)
	for i, way := range []struct {
		name, target string
		job          core.Container
		set          map[string]string
	}{
		{"failover", target, promote, requested(t)},
		{"the commands of 0.8.0", target, promote, map[string]string{"MODE": "--yes"}},
		{"forced", t.TempDir(), promote, requested(t, "FORCE=true")},
		{"without archive", lost, promote, requested(t, "FROM=--without-archive")},
		{"switchover", target, switchover, requested(t, from)},
	} {
		standby := c.startSite(2 + i)
		stop := standby.background(standby.container(follower, target, nil))
		standby.await("standby: its data", "status")
		stop()
		for _, try := range []struct {
			name, says string
			job        core.Container
			set        map[string]string
		}{
			{"the unchanged failover", "dry run", promote, nil},
			{"the unchanged switchover", "--from", switchover, nil},
			{"the rehearsal of a switchover", "dry run", switchover, requested(t, from, "DRY_RUN=true")},
			{"a failover that was pending", "promoted nothing", promote, requested(t, late)},
			{"a switchover that was pending", "promoted nothing", switchover, requested(t, from, late)},
		} {
			if out, err := standby.container(try.job, target, try.set).CombinedOutput(); (err == nil) != (try.says == "dry run") || !strings.Contains(string(out), try.says) {
				t.Fatalf("%s: %v\n%s", try.name, err, out)
			}
		}
		if out, err := standby.container(way.job, way.target, way.set).CombinedOutput(); err != nil || !strings.Contains(string(out), "promoted with") {
			t.Fatalf("%s: %v\n%s", way.name, err, out)
		}
		standby.await("hello", "get", "greeting")
		c.step("%s: promoted", way.name)
	}
}

// site is a cluster of one node.
type site struct {
	c    *cluster
	node string
}

func (c *cluster) startSite(host int) site {
	addr := c.address(host)
	s := site{c, addr + ":8080"}
	serve := exec.Command(*binary, "serve", "--name", "n1", "--partitions", "2", "--data-dir", filepath.Join(c.dir, addr),
		"--secret-file", filepath.Join(c.dir, "cluster.secret"), "--http", s.node, "--peer", addr+":7947", "--gossip", addr+":7946")
	s.background(serve)
	s.await("", "count")
	return s
}

func (s site) command(args ...string) *exec.Cmd {
	cmd := exec.Command(*binary, args...)
	cmd.Env = []string{"RINGKV_NODES=" + s.node, "RINGKV_SECRET_FILE=" + filepath.Join(s.c.dir, "cluster.secret")}
	return cmd
}

// container returns the command of a container after "kubectl set env". Its secret has target, and its volumes are the cluster's directory.
func (s site) container(container core.Container, target string, set map[string]string) *exec.Cmd {
	variables := map[string]string{"STANDBY_TARGET": target}
	expand := func(text string) string {
		for name, value := range variables {
			text = strings.ReplaceAll(text, "$("+name+")", value)
		}
		for _, mount := range container.VolumeMounts {
			text = strings.ReplaceAll(text, mount.MountPath, s.c.dir)
		}
		return text
	}
	for _, v := range container.Env {
		variables[v.Name] = expand(v.Value)
	}
	maps.Copy(variables, set)
	var args []string
	for _, arg := range container.Args {
		args = append(args, expand(arg))
	}
	return s.command(args...)
}

// background starts a command, which runs until stop or the end of the test.
func (s site) background(cmd *exec.Cmd) (stop func()) {
	if err := cmd.Start(); err != nil {
		s.c.t.Fatal(err)
	}
	stop = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it was killed
	}
	s.c.t.Cleanup(stop)
	return stop
}

// await runs a command until it succeeds and prints text, and returns its output.
func (s site) await(text string, args ...string) string {
	s.c.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) {
		out, err := s.command(args...).CombinedOutput()
		if err == nil && strings.Contains(string(out), text) {
			return strings.TrimSpace(string(out))
		}
		if time.Now().After(deadline) {
			s.c.t.Fatalf("ringkv %v: %v\n%s", args, err, out)
		}
	}
}
