package kubernetes_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/yaml"
)

const base = "../../deploy/kubernetes"

// manifests are the objects that "kubectl apply -k deploy/kubernetes" creates.
type manifests struct {
	set      apps.StatefulSet
	client   apps.Deployment // the archiver, or the standby's follower
	jobs     map[string]batch.CronJob
	budget   policy.PodDisruptionBudget
	services map[string]core.Service
}

// build builds a user's kustomization of the base and some of its components. It refuses fields that the API does not have.
func build(t *testing.T, components ...string) *manifests {
	t.Helper()
	dir, text := t.TempDir(), "resources: [base]\ncomponents:\n"
	for _, name := range components {
		text += "- base/" + name + "\n"
	}
	err := errors.Join(os.CopyFS(filepath.Join(dir, "base"), os.DirFS(base)), os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(text), 0o644))
	if err != nil {
		t.Fatal(err)
	}
	resources, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), dir)
	if err != nil {
		t.Fatal(err)
	}
	m := &manifests{jobs: make(map[string]batch.CronJob), services: make(map[string]core.Service)}
	for _, r := range resources.Resources() {
		text, err := r.AsYAML()
		if err != nil {
			t.Fatal(err)
		}
		var service core.Service
		var job batch.CronJob
		kinds := map[string]any{
			"apps/v1 StatefulSet": &m.set, "policy/v1 PodDisruptionBudget": &m.budget, "v1 Service": &service, "apps/v1 Deployment": &m.client,
			"batch/v1 CronJob": &job,
		}
		kind := r.GetApiVersion() + " " + r.GetKind()
		if kinds[kind] == nil {
			t.Fatalf("%s %s: this test does not know the kind", kind, r.GetName())
		}
		if err := yaml.UnmarshalStrict(text, kinds[kind]); err != nil {
			t.Fatalf("%s %s: %v", kind, r.GetName(), err)
		}
		if job.Name != "" {
			m.jobs[job.Name] = job
		}
		if service.Name != "" {
			m.services[service.Name] = service
		}
	}
	return m
}

// TestReferences shows that the objects find each other: Kubernetes accepts most references that lead nowhere.
func TestReferences(t *testing.T) {
	m := build(t, "redis")
	if ports := m.services["ringkv"].Spec.Ports; len(ports) != 2 {
		t.Errorf("with the component redis, clients have the ports %v", ports)
	}
	pod := labels.Set(m.set.Spec.Template.Labels)
	selectors := map[string]map[string]string{"StatefulSet": m.set.Spec.Selector.MatchLabels, "PodDisruptionBudget": m.budget.Spec.Selector.MatchLabels}
	for _, c := range m.set.Spec.Template.Spec.TopologySpreadConstraints {
		selectors["constraint of "+c.TopologyKey] = c.LabelSelector.MatchLabels
	}
	container := m.set.Spec.Template.Spec.Containers[0]
	ports := make(map[string]core.Protocol)
	for _, p := range container.Ports {
		ports[p.Name] = p.Protocol
	}
	for name, s := range m.services {
		selectors["Service "+name] = s.Spec.Selector
		for _, p := range s.Spec.Ports {
			if protocol, ok := ports[p.TargetPort.StrVal]; !ok || protocol != p.Protocol {
				t.Errorf("Service %s, port %s: the pods have no %s port %q", name, p.Name, p.Protocol, p.TargetPort.StrVal)
			}
		}
	}
	for name, selector := range selectors {
		if len(selector) == 0 || !labels.SelectorFromSet(selector).Matches(pod) {
			t.Errorf("%s selects %v, and the pods have %v", name, selector, pod)
		}
	}
	volumes := map[string]bool{m.set.Spec.VolumeClaimTemplates[0].Name: true}
	for _, v := range m.set.Spec.Template.Spec.Volumes {
		volumes[v.Name] = true
	}
	for _, mount := range container.VolumeMounts {
		if !volumes[mount.Name] {
			t.Errorf("there is no volume %q", mount.Name)
		}
	}
}

// TestArchiver shows that the archiver finds the nodes and its token, lacks the cluster's secret, and that nothing takes it for a node.
func TestArchiver(t *testing.T) {
	env, mounted := checkClient(t, "archiver")
	dir := mounted["ringkv-archive-token"]
	if env["RINGKV_TOKEN_FILE"] != dir+"/archive.token" || env["RINGKV_CA"] != dir+"/ca.pem" || mounted["ringkv"] != "" {
		t.Errorf("the archiver has the variables %v and the secrets %v", env, mounted)
	}
}

// TestStandby shows that the pod that loads a standby finds the nodes and their secret, and that nothing takes it for a node.
func TestStandby(t *testing.T) {
	env, mounted := checkClient(t, "standby")
	if want := mounted["ringkv"] + "/cluster.secret"; env["RINGKV_SECRET_FILE"] != want {
		t.Errorf("the standby reads %s, want %s", env["RINGKV_SECRET_FILE"], want)
	}
}

// checkClient returns the variables of a component's pod, and the path of each secret that it mounts.
func checkClient(t *testing.T, component string) (env, mounted map[string]string) {
	m := build(t, component)
	pod := m.client.Spec.Template
	for name, s := range m.services {
		if labels.SelectorFromSet(s.Spec.Selector).Matches(labels.Set(pod.Labels)) {
			t.Errorf("Service %s selects the %s", name, component)
		}
	}
	if !labels.Equals(m.client.Spec.Selector.MatchLabels, pod.Labels) {
		t.Errorf("the Deployment selects %v, and its pods have %v", m.client.Spec.Selector.MatchLabels, pod.Labels)
	}
	env = map[string]string{}
	for _, v := range pod.Spec.Containers[0].Env {
		env[v.Name] = v.Value
	}
	var nodes []string
	for i := range *m.set.Spec.Replicas {
		nodes = append(nodes, fmt.Sprintf("%s-%d.%s:8080", m.set.Name, i, m.set.Spec.ServiceName))
	}
	if want := strings.Join(nodes, ","); env["RINGKV_NODES"] != want {
		t.Errorf("the %s asks %s, want %s", component, env["RINGKV_NODES"], want)
	}
	mounted = map[string]string{}
	for _, mount := range pod.Spec.Containers[0].VolumeMounts {
		i := slices.IndexFunc(pod.Spec.Volumes, func(v core.Volume) bool { return v.Name == mount.Name })
		if i < 0 {
			t.Fatalf("there is no volume %q", mount.Name)
		}
		mounted[pod.Spec.Volumes[i].Secret.SecretName] = mount.MountPath
	}
	return env, mounted
}

// TestFormation shows what a new cluster needs to form: all pods at once, and names for pods that are not ready yet.
func TestFormation(t *testing.T) {
	m := build(t)
	nodes, ok := m.services[m.set.Spec.ServiceName]
	if !ok || nodes.Spec.ClusterIP != core.ClusterIPNone || !nodes.Spec.PublishNotReadyAddresses {
		t.Errorf("service %q is not headless, or hides pods that are not ready: %+v", m.set.Spec.ServiceName, nodes.Spec)
	}
	if m.set.Spec.PodManagementPolicy != apps.ParallelPodManagement {
		t.Errorf("pods start %s", m.set.Spec.PodManagementPolicy)
	}
	if most := m.budget.Spec.MaxUnavailable; most == nil || *most != intstr.FromInt32(1) {
		t.Errorf("the budget allows %v nodes to be away", most)
	}
}

// TestNodesLeaveSafely shows that no change of the template deletes a pod, and that a deleted pod serves until the Service has dropped it.
func TestNodesLeaveSafely(t *testing.T) {
	set := build(t).set.Spec
	if set.UpdateStrategy.Type != apps.OnDeleteStatefulSetStrategyType {
		t.Errorf("the update strategy %q does not wait for pods with lower numbers", set.UpdateStrategy.Type)
	}
	const handOver = 20 // seconds
	hooks, grace := set.Template.Spec.Containers[0].Lifecycle, *set.Template.Spec.TerminationGracePeriodSeconds
	if hooks == nil || hooks.PreStop == nil || hooks.PreStop.Sleep == nil || hooks.PreStop.Sleep.Seconds+handOver >= grace {
		t.Errorf("the hooks are %v, want a sleep that leaves more than %d of %d s", hooks, handOver, grace)
	}
}

func TestSpread(t *testing.T) {
	pod := build(t).set.Spec.Template.Spec
	for _, c := range pod.TopologySpreadConstraints {
		if c.NodeTaintsPolicy == nil || *c.NodeTaintsPolicy != core.NodeInclusionPolicyHonor {
			t.Errorf("the constraint of %s counts tainted machines as empty", c.TopologyKey)
		}
	}
	if pod.Affinity != nil {
		t.Error("the base has an affinity: installations on two machines would not start")
	}
	template := build(t, "own-machines").set.Spec.Template
	terms := template.Spec.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	if len(terms) != 1 || terms[0].TopologyKey != core.LabelHostname || !labels.Equals(terms[0].LabelSelector.MatchLabels, template.Labels) {
		t.Errorf("own-machines has the terms %v", terms)
	}
}

// TestNodesFollowTheMemoryLimit shows that a patch of the limit is enough: no setting keeps a node from using that of its cgroup.
func TestNodesFollowTheMemoryLimit(t *testing.T) {
	container := build(t).set.Spec.Template.Spec.Containers[0]
	if mib := container.Resources.Limits.Memory().Value() >> 20; mib < 512 {
		t.Errorf("the limit is %d MiB, want 512 or more", mib)
	}
	for _, v := range container.Env {
		if v.Name == "GOMEMLIMIT" || v.Name == "RINGKV_MEMORY_BYTES" {
			t.Errorf("%s is set", v.Name)
		}
	}
}
