# Ostler as the scaling service of a Polars cluster, with pods as workers:
#
#   kubectl apply --namespace polars -f deploy/polars.yaml
#
# docs/guides/polars.md explains it.
apiVersion: v1
kind: ConfigMap
metadata: {name: ostler}
data:
  ostler.yaml: |
    workloads:
      analytics:
        kind: polars
        rest: {listen: "0.0.0.0:4001"}
        access:
          networks: [10.0.0.0/8]      # the network of your pods
          host_names: [ostler]
        pools:
          worker: {provider: pods, max: 20, template: {deployment: polars-worker}}
    providers:
      pods: {type: pods}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: ostler}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ostler}
rules:
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, create, delete]
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get]
# Ostler records terminated workers in events.
- apiGroups: [""]
  resources: [events]
  verbs: [get, create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ostler}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ostler}
subjects:
- {kind: ServiceAccount, name: ostler}
---
apiVersion: v1
kind: Service
metadata: {name: ostler}
spec:
  selector: {app.kubernetes.io/name: ostler}
  ports: [{name: rest, port: 4001}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: ostler}
spec:
  accessModes: [ReadWriteOncePod]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: ostler, labels: {app.kubernetes.io/name: ostler}}
spec:
  replicas: 1
  strategy: {type: Recreate}          # the store has one writer
  selector: {matchLabels: {app.kubernetes.io/name: ostler}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ostler}
    spec:
      serviceAccountName: ostler
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: ostler
          image: ostler:0.7.0
          imagePullPolicy: IfNotPresent
          args: [run, -f, /etc/ostler/ostler.yaml, --store, /var/lib/ostler/ostler.db, --log-format, json]
          ports: [{name: rest, containerPort: 4001}]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {memory: 512Mi}
          volumeMounts:
            - {name: config, mountPath: /etc/ostler, readOnly: true}
            - {name: store, mountPath: /var/lib/ostler}
      volumes:
        - name: config
          configMap: {name: ostler}
        - name: store
          persistentVolumeClaim: {claimName: ostler}
