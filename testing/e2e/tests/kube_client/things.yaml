apiVersion: storage.k8s.io/v1
kind: CSINode
metadata: {name: see-1}
spec: {drivers: [{name: ebs.csi.aws.com, nodeID: see-1, allocatable: {count: 5}}]}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: see-class}
provisioner: ebs.csi.aws.com
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: see-claim, namespace: default, labels: {see: "yes"}}
spec: {accessModes: [ReadWriteOnce], storageClassName: see-class, resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Namespace
metadata: {name: see-space, labels: {team: a}}
---
apiVersion: v1
kind: Pod
metadata: {name: see-odd-amounts, namespace: default, labels: {see: "yes"}}
spec:
  nodeSelector: {no: where}
  containers:
  - name: c
    image: none
    resources:
      requests: {cpu: 100n, memory: "1073741824.5", ephemeral-storage: 1e3, example.com/thing: "3"}
      limits: {example.com/thing: "3"}
---
apiVersion: v1
kind: Pod
metadata: {name: see-volumes, namespace: default, labels: {see: "yes"}}
spec:
  nodeSelector: {no: where}
  containers: [{name: c, image: none}]
  volumes:
  - {name: a, persistentVolumeClaim: {claimName: see-claim}}
  - {name: b, persistentVolumeClaim: {claimName: see-absent}}
---
apiVersion: v1
kind: Pod
metadata: {name: see-gated, namespace: default, labels: {see: "yes"}}
spec:
  schedulingGates: [{name: example.com/wait}]
  containers: [{name: c, image: none}]
---
apiVersion: v1
kind: Pod
metadata: {name: see-device, namespace: default, labels: {see: "yes"}}
spec:
  containers: [{name: c, image: none, resources: {claims: [{name: gpu}]}}]
  resourceClaims: [{name: gpu, resourceClaimName: see-gpu}]
---
apiVersion: v1
kind: Pod
metadata: {name: see-terms, namespace: default, labels: {see: "yes", rev: "7"}}
spec:
  nodeSelector: {no: where}
  containers: [{name: c, image: none}]
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {see: "yes"}}, matchLabelKeys: [rev]}
  topologySpreadConstraints:
  - {topologyKey: zone, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {see: "yes"}}, matchLabelKeys: [rev]}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: see-daemon, namespace: default, labels: {see: "yes"}}
spec:
  selector: {matchLabels: {app: see-daemon}}
  template:
    metadata: {labels: {app: see-daemon}}
    spec: {nodeSelector: {no: where}, containers: [{name: c, image: none}]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: see-budget, namespace: default, labels: {see: "yes"}}
spec: {minAvailable: 1, selector: {matchLabels: {app: see-nobody}}}
---
apiVersion: v1
kind: PodTemplate
metadata: {name: see-template, namespace: default}
template:
  spec: {containers: [{name: c, image: none, resources: {requests: {cpu: 3}}}]}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: capacitybuffers.autoscaling.x-k8s.io
  # A group of the Kubernetes community: the API server asks for this.
  annotations: {api-approved.kubernetes.io: "unapproved, a test"}
spec:
  group: autoscaling.x-k8s.io
  scope: Namespaced
  names: {kind: CapacityBuffer, plural: capacitybuffers, singular: capacitybuffer, listKind: CapacityBufferList}
  versions:
  - name: v1beta1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
