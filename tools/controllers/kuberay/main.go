// The RayCluster and RayService controllers of KubeRay, for tests: their code as released, in a small program of our own.
//
// The released program also serves webhooks and RayJobs. This one is faster to build, because it
// shares the compiled packages of tools/kube-lab, which are most of the work.
package main

import (
	"context"
	"os"

	rayv1 "github.com/ray-project/kuberay/ray-operator/apis/ray/v1"
	"github.com/ray-project/kuberay/ray-operator/controllers/ray"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/clientcmd"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/log/zap"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"
)

func main() {
	ctrl.SetLogger(zap.New())
	types := runtime.NewScheme()
	utilruntime.Must(scheme.AddToScheme(types))
	utilruntime.Must(rayv1.AddToScheme(types))
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	utilruntime.Must(err)
	config.QPS, config.Burst = 100, 200 // the defaults of the released program
	manager, err := ctrl.NewManager(config, ctrl.Options{Scheme: types, Metrics: server.Options{BindAddress: "0"}})
	utilruntime.Must(err)
	ctx := context.Background()
	utilruntime.Must(ray.NewReconciler(manager, ray.RayClusterReconcilerOptions{}).SetupWithManager(manager, 1))
	utilruntime.Must(ray.NewRayServiceReconciler(ctx, manager, withoutDNS{}).SetupWithManager(manager, 1))
	utilruntime.Must(manager.Start(ctx))
}
