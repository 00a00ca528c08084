package kubernetes_test

import (
	"fmt"
	"testing"

	apps "k8s.io/api/apps/v1"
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
	budget   policy.PodDisruptionBudget
	services map[string]core.Service
}

// build builds the kustomization. It refuses fields that the API does not have.
func build(t *testing.T) *manifests {
	t.Helper()
	resources, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), base)
	if err != nil {
		t.Fatal(err)
	}
	m := &manifests{services: make(map[string]core.Service)}
	for _, r := range resources.Resources() {
		text, err := r.AsYAML()
		if err != nil {
			t.Fatal(err)
		}
		var service core.Service
		kinds := map[string]any{"apps/v1 StatefulSet": &m.set, "policy/v1 PodDisruptionBudget": &m.budget, "v1 Service": &service}
		kind := r.GetApiVersion() + " " + r.GetKind()
		if kinds[kind] == nil {
			t.Fatalf("%s %s: this test does not know the kind", kind, r.GetName())
		}
		if err := yaml.UnmarshalStrict(text, kinds[kind]); err != nil {
			t.Fatalf("%s %s: %v", kind, r.GetName(), err)
		}
		if service.Name != "" {
			m.services[service.Name] = service
		}
	}
	return m
}

// TestReferences shows that the objects find each other: Kubernetes accepts most references that lead nowhere.
func TestReferences(t *testing.T) {
	m := build(t)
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

// TestGoKnowsTheMemoryLimit shows that the collector keeps the heap below the limit at which the pod is killed.
func TestGoKnowsTheMemoryLimit(t *testing.T) {
	container := build(t).set.Spec.Template.Spec.Containers[0]
	limit, mib := container.Resources.Limits.Memory().Value()>>20, int64(0)
	for _, v := range container.Env {
		if v.Name == "GOMEMLIMIT" {
			if _, err := fmt.Sscanf(v.Value, "%dMiB", &mib); err != nil {
				t.Fatal(err)
			}
		}
	}
	if mib < limit*7/10 || mib > limit*9/10 {
		t.Errorf("GOMEMLIMIT is %d MiB, want about four fifths of %d MiB", mib, limit)
	}
}
