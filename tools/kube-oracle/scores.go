package main

import (
	"context"
	"fmt"
	"math/rand"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/backend/cache"
	"k8s.io/kubernetes/pkg/scheduler/framework"
)

var closedTaints = []string{"ostler.dev/closed", "ostler.dev/closed-2", "ostler.dev/closed-3"}

// newServicesWorld is an ordinary cluster: ReplicaSets on nodes of several sizes, of which Ostler has closed some.
func newServicesWorld(seed int64, _ bool) *world {
	w := &world{Seed: seed, r: rand.New(rand.NewSource(seed))}
	zones := pick(w, 1, 3)
	for n := range 4 + w.r.Intn(6) {
		w.addPlainNode(fmt.Sprint("node-", n), fmt.Sprint("zone-", n%zones))
	}
	for n := range 8 {
		w.addService(fmt.Sprint("service-", n))
	}
	return w
}

func cpuAndMemory(millicores, gibPerCore int) v1.ResourceList {
	return v1.ResourceList{
		v1.ResourceCPU:    quantity(fmt.Sprint(millicores, "m")),
		v1.ResourceMemory: quantity(fmt.Sprint(millicores*gibPerCore, "Mi")),
	}
}

func (w *world) addPlainNode(name, zone string) {
	node := &v1.Node{ObjectMeta: meta("", name)}
	node.Labels = map[string]string{v1.LabelHostname: name, v1.LabelTopologyZone: zone}
	node.Status.Allocatable = cpuAndMemory(pick(w, 4000, 8000, 16000), pick(w, 2, 4, 8))
	node.Status.Allocatable[v1.ResourcePods] = quantity("110")
	node.Status.Conditions = []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}}
	for _, key := range closedTaints[:pick(w, 0, 0, 0, 0, 1, 2, 3)] {
		node.Spec.Taints = append(node.Spec.Taints, v1.Taint{Key: key, Effect: v1.TaintEffectPreferNoSchedule})
	}
	w.Nodes = append(w.Nodes, node)
}

// addService adds a ReplicaSet with some running pods, and one more as a probe.
func (w *world) addService(name string) {
	set := &appsv1.ReplicaSet{ObjectMeta: meta("default", name)}
	set.UID = types.UID(name)
	set.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{"app": name}}
	w.ReplicaSets = append(w.ReplicaSets, set)

	requests := cpuAndMemory(pick(w, 100, 250, 500, 1000, 2000), pick(w, 1, 2, 4, 6))
	probe := &v1.Pod{ObjectMeta: meta("default", name)}
	probe.UID = types.UID(name + "-probe")
	probe.Labels = set.Spec.Selector.MatchLabels
	probe.OwnerReferences = append(probe.OwnerReferences, *metav1.NewControllerRef(set, appsv1.SchemeGroupVersion.WithKind("ReplicaSet")))
	probe.Spec.Containers = []v1.Container{{Name: "main", Resources: v1.ResourceRequirements{Requests: requests}}}
	w.Probes = append(w.Probes, probe)

	for n := range w.r.Intn(9) {
		pod := probe.DeepCopy()
		pod.Name = fmt.Sprint(name, "-", n)
		pod.UID = types.UID(pod.Name)
		pod.Spec.NodeName = pick(w, w.Nodes...).Name
		w.Pods = append(w.Pods, pod)
	}
}

// score records the total score of each node that has passed the filters for the pod.
func (w *world) score(ctx context.Context, f framework.Framework, snapshot *cache.Snapshot, pod *v1.Pod, verdicts []string) error {
	var feasible []fwk.NodeInfo
	for n, node := range w.Nodes {
		info, err := snapshot.NodeInfos().Get(node.Name)
		if err != nil {
			return err
		}
		if verdicts[n] == "" {
			feasible = append(feasible, info)
		}
	}

	totals := map[string]int64{}
	w.Scores = append(w.Scores, totals)
	if len(feasible) == 0 {
		return nil
	}

	state := framework.NewCycleState()
	f.RunPreFilterPlugins(ctx, state, pod)
	if status := f.RunPreScorePlugins(ctx, state, pod, feasible); !status.IsSuccess() {
		return status.AsError()
	}
	scores, status := f.RunScorePlugins(ctx, state, pod, feasible)
	for _, node := range scores {
		totals[node.Name] = node.TotalScore
	}
	return status.AsError()
}
