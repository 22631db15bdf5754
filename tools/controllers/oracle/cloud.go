package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/awslabs/operatorpkg/object"
	"github.com/awslabs/operatorpkg/status"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	kwok "sigs.k8s.io/karpenter/kwok/apis/v1alpha1"
	v1 "sigs.k8s.io/karpenter/pkg/apis/v1"
	"sigs.k8s.io/karpenter/pkg/cloudprovider"
	provisioning "sigs.k8s.io/karpenter/pkg/controllers/provisioning/scheduling"
	"sigs.k8s.io/karpenter/pkg/scheduling"
)

// cloud has only the methods that scheduling calls.
type cloud struct {
	cloudprovider.CloudProvider
	offerings []offering
}

func (cloud) GetSupportedNodeClasses() []status.Object {
	return []status.Object{&kwok.KWOKNodeClass{}}
}

func (c cloud) GetInstanceTypes(_ context.Context, pool *v1.NodePool) ([]*cloudprovider.InstanceType, error) {
	var types []*cloudprovider.InstanceType
	for _, one := range c.offerings {
		if one.Pool != pool.Name {
			continue
		}

		at := slices.IndexFunc(types, one.isOf)
		if at < 0 {
			at = len(types)
			types = append(types, &cloudprovider.InstanceType{
				Name:         one.Labels[corev1.LabelInstanceTypeStable],
				Requirements: scheduling.NewLabelRequirements(one.Labels),
				Capacity:     one.Allocatable,
				Overhead:     &cloudprovider.InstanceTypeOverhead{},
			})
		}

		for key, value := range one.market() {
			types[at].Requirements[key].Insert(value)
		}
		types[at].Offerings = append(types[at].Offerings, &cloudprovider.Offering{
			Requirements: scheduling.NewLabelRequirements(one.market()),
			Price:        one.Price,
			Available:    true,
		})
	}
	return types, nil
}

func (o offering) isOf(kind *cloudprovider.InstanceType) bool {
	return kind.Name == o.Labels[corev1.LabelInstanceTypeStable]
}

// market returns the labels in which the offerings of one type differ.
func (o offering) market() map[string]string {
	return map[string]string{
		corev1.LabelTopologyZone: o.Labels[corev1.LabelTopologyZone],
		v1.CapacityTypeLabelKey:  o.Labels[v1.CapacityTypeLabelKey],
	}
}

func (c cloud) nodePools() []client.Object {
	class := object.GVK(&kwok.KWOKNodeClass{})
	var pools []client.Object
	for _, one := range c.offerings {
		if slices.ContainsFunc(pools, func(pool client.Object) bool { return pool.GetName() == one.Pool }) {
			continue
		}

		pool := &v1.NodePool{}
		pool.Name = one.Pool
		pool.Spec.Template.Labels = map[string]string{"team": one.Labels["team"]}
		pool.Spec.Template.Spec.Taints = one.Taints
		pool.Spec.Template.Spec.NodeClassRef = &v1.NodeClassReference{Group: class.Group, Kind: class.Kind, Name: "default"}
		pool.StatusConditions().SetTrue(v1.ConditionTypeValidationSucceeded)
		pool.StatusConditions().SetTrue(v1.ConditionTypeNodeClassReady)
		pools = append(pools, pool)
	}
	return pools
}

// launch returns the cheapest offering that the claim allows, which is the best that any provider could do.
func (c cloud) launch(claim *provisioning.NodeClaim) (*offering, error) {
	var cheapest *offering
	for _, one := range c.offerings {
		isAllowed := one.Pool == claim.NodePoolName &&
			slices.ContainsFunc(claim.InstanceTypeOptions, one.isOf) &&
			claim.Requirements.Intersects(scheduling.NewLabelRequirements(one.market())) == nil
		if isAllowed && (cheapest == nil || one.Price < cheapest.Price) {
			cheapest = &one
		}
	}

	if cheapest == nil {
		return nil, fmt.Errorf("no offering meets %s", claim.Requirements)
	}
	return cheapest, nil
}
