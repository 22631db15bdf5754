package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/testing"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/karpenter/pkg/controllers/provisioning"
	"sigs.k8s.io/karpenter/pkg/controllers/provisioning/scheduling"
	"sigs.k8s.io/karpenter/pkg/controllers/state"
	"sigs.k8s.io/karpenter/pkg/events"
)

type cluster struct {
	cloud   cloud
	nodes   []*corev1.Node
	bound   []*corev1.Pod
	pending []*corev1.Pod
	others  []client.Object
}

// solve asks again until no more pods get a node. Karpenter places some pods only once it knows the zone of others.
func solve(ctx context.Context, asked question) (answer, error) {
	found := answer{Bought: []string{}, Pending: []string{}}
	c, err := newCluster(asked)
	if err != nil {
		return found, err
	}

	for before := 0; len(c.pending) > 0 && len(c.pending) != before; {
		before = len(c.pending)
		if err := c.provision(ctx, &found); err != nil {
			return found, err
		}
	}

	for _, pod := range c.pending {
		found.Pending = append(found.Pending, pod.Name)
	}
	return found, nil
}

func newCluster(asked question) (*cluster, error) {
	c := &cluster{cloud: cloud{offerings: asked.Offerings}}
	c.others = c.cloud.nodePools()
	for name, offered := range asked.Nodes {
		at := slices.IndexFunc(asked.Offerings, func(one offering) bool { return one.Name == offered })
		c.addNode(name, &asked.Offerings[at])
	}

	for _, text := range asked.Objects {
		object, _, err := scheme.Codecs.UniversalDeserializer().Decode(text, nil, nil)
		if err != nil {
			return nil, err
		}

		// Karpenter also asks for a volume in the namespace of its pod, which only a real API client leaves out.
		if volume, isVolume := object.DeepCopyObject().(*corev1.PersistentVolume); isVolume {
			volume.Namespace = "default"
			c.others = append(c.others, volume)
		}

		switch pod, isPod := object.(*corev1.Pod); {
		case !isPod:
			c.others = append(c.others, object.(client.Object))
		case pod.Spec.NodeName == "":
			c.pending = append(c.pending, pod)
		default:
			c.bound = append(c.bound, pod)
		}
	}
	return c, nil
}

// provision runs one pass of Karpenter, starts its nodes, and binds the pods where it has planned them.
func (c *cluster) provision(ctx context.Context, found *answer) error {
	var pods []*corev1.Pod
	for _, pod := range c.pending {
		pods = append(pods, pod.DeepCopy())
	}
	scheduler, err := c.scheduler(ctx, pods)
	if err != nil {
		return err
	}

	began := time.Now()
	results, err := scheduler.Solve(ctx, pods)
	if err != nil {
		return err
	}
	if found.Seconds == 0 {
		found.Seconds = time.Since(began).Seconds()
	}

	for _, node := range results.ExistingNodes {
		c.bind(node.Pods, node.Name())
	}
	for _, claim := range results.NewNodeClaims {
		launched, err := c.cloud.launch(claim)
		if err != nil {
			return err
		}
		name := fmt.Sprint("new-", len(c.nodes))
		c.addNode(name, launched)
		c.bind(claim.Pods, name)
		found.Bought = append(found.Bought, launched.Name)
	}
	return nil
}

func (c *cluster) scheduler(ctx context.Context, pods []*corev1.Pod) (*scheduling.Scheduler, error) {
	// The default tracker manages fields, which takes longer than all scheduling.
	tracker := testing.NewObjectTracker(scheme.Scheme, scheme.Codecs.UniversalDecoder())
	nodeOf := func(pod client.Object) []string { return []string{pod.(*corev1.Pod).Spec.NodeName} }
	api := fake.NewClientBuilder().WithObjectTracker(tracker).WithObjects(c.others...).
		WithIndex(&corev1.Pod{}, "spec.nodeName", nodeOf).Build()

	known := state.NewCluster(clock.RealClock{}, api, c.cloud)
	for _, node := range c.nodes {
		if err := tracker.Add(node); err != nil {
			return nil, err
		}
		if err := known.UpdateNode(ctx, node); err != nil {
			return nil, err
		}
	}
	for _, pod := range c.bound {
		if err := tracker.Add(pod); err != nil {
			return nil, err
		}
		if err := known.UpdatePod(ctx, pod); err != nil {
			return nil, err
		}
	}

	// Karpenter would ignore all constraints of a pod whose volumes it cannot find.
	for _, pod := range pods {
		if _, err := scheduling.NewVolumeTopology(api).GetRequirements(ctx, pod); err != nil {
			return nil, err
		}
	}

	recorder := events.NewRecorder(&record.FakeRecorder{})
	provisioner := provisioning.NewProvisioner(api, recorder, c.cloud, known, clock.RealClock{}, nil, nil)
	return provisioner.NewScheduler(ctx, pods, known.DeepCopyNodes(), nil)
}

func (c *cluster) addNode(name string, of *offering) {
	node := &corev1.Node{}
	node.Name = name
	node.Labels = maps.Clone(of.Labels)
	node.Labels[corev1.LabelHostname] = name
	node.Spec = corev1.NodeSpec{ProviderID: name, Taints: of.Taints}
	node.Status = corev1.NodeStatus{Capacity: of.Allocatable, Allocatable: of.Allocatable}
	c.nodes = append(c.nodes, node)
}

func (c *cluster) bind(pods []*corev1.Pod, node string) {
	placed := map[string]bool{}
	for _, pod := range pods {
		pod.Spec.NodeName = node
		placed[pod.Name] = true
	}
	c.bound = append(c.bound, pods...)
	c.pending = slices.DeleteFunc(c.pending, func(pod *corev1.Pod) bool { return placed[pod.Name] })
}
