package main

import (
	"context"
	"errors"
	"net"

	config "github.com/ray-project/kuberay/ray-operator/apis/config/v1alpha1"
	rayv1 "github.com/ray-project/kuberay/ray-operator/apis/ray/v1"
	"github.com/ray-project/kuberay/ray-operator/controllers/ray/utils/dashboardclient"
	ctrl "sigs.k8s.io/controller-runtime"
)

type dashboard = dashboardclient.RayDashboardClientInterface

// withoutDNS reaches a dashboard by the address of the head pod, because the operator runs outside the cluster.
type withoutDNS struct{ config.Configuration }

func (w withoutDNS) GetDashboardClient(ctx context.Context, manager ctrl.Manager) func(*rayv1.RayCluster, string) (dashboard, error) {
	connect := w.Configuration.GetDashboardClient(ctx, manager)

	return func(cluster *rayv1.RayCluster, service string) (dashboard, error) {
		_, port, err := net.SplitHostPort(service)
		if err != nil {
			return nil, err
		}
		if cluster.Status.Head.PodIP == "" {
			return nil, errors.New("the head has no address yet")
		}

		return connect(cluster, net.JoinHostPort(cluster.Status.Head.PodIP, port))
	}
}
