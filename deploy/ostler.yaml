# Runs Ostler in the cluster whose nodes it scales:
#
#   kubectl apply -f deploy/rbac.yaml
#   kubectl --namespace ostler create secret generic ostler-api --from-literal=token="$(openssl rand -hex 20)"
#   kubectl apply -f deploy/ostler.yaml
apiVersion: v1
kind: ConfigMap
metadata: {name: ostler, namespace: ostler}
data:
  # See docs/guides/kubernetes.md and docs/reference/configuration.md. Put your provider and your pools here.
  ostler.yaml: |
    workloads:
      cluster:
        kind: kubernetes
        lease: {name: ostler}
        pools:
          general:
            provider: cloud
            max: 10
            resources: {cpu: 3.92, memory: 14Gi}
            price: 0.192
    providers:
      cloud: {type: externalgrpc, address: "cloud-provider.kube-system:8086"}
    # Records are in ConfigMaps, so that the second replica can go on with them.
    store: {kubernetes: {namespace: ostler, name: ostler}}
    api: {listen: "0.0.0.0:8270", token_file: /etc/ostler-api/token, admin_token_file: /run/ostler/admin-token}
---
# Ostler puts a random token for actions into it.
apiVersion: v1
kind: Secret
metadata: {name: ostler-admin, namespace: ostler}
---
# GKE admits pods of the system priority classes only in namespaces that have a quota for them. It is not meant to limit anything.
apiVersion: v1
kind: ResourceQuota
metadata: {name: ostler, namespace: ostler}
spec:
  hard: {pods: "1000"}
  scopeSelector:
    matchExpressions:
      - {scopeName: PriorityClass, operator: In, values: [system-cluster-critical]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: ostler, namespace: ostler, labels: {app.kubernetes.io/name: ostler}}
spec:
  replicas: 2
  selector: {matchLabels: {app.kubernetes.io/name: ostler}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ostler}
      # The PodDisruptionBudget lets one replica move at a time. The records are not on this volume.
      # With only one replica, set `ostler.dev/do-not-disrupt: "true"` instead.
      annotations: {ostler.dev/safe-to-evict-local-volumes: store}
    spec:
      serviceAccountName: ostler
      priorityClassName: system-cluster-critical
      # Nobody replaces Ostler's nodes while it is down, so it prefers other ones.
      tolerations:
        - {key: CriticalAddonsOnly, operator: Exists}
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference:
                matchExpressions:
                  - {key: karpenter.sh/nodepool, operator: DoesNotExist}
                  - {key: ostler.dev/pool, operator: DoesNotExist}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: ostler}}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: ostler}}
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
          args: [run, -f, /etc/ostler/ostler.yaml, --store, /var/lib/ostler/ostler.db, --log-format, json,
                 "--listen=0.0.0.0:8270", "--listen=0.0.0.0:9443", --admin-token-secret=ostler/ostler-admin]
          env:
            # The standby forwards requests to this address of the leader.
            - {name: OSTLER_POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            # For commands in this container.
            - {name: OSTLER_API, value: "http://localhost:8270"}
            - {name: OSTLER_TOKEN_FILE, value: /run/ostler/admin-token}
            - {name: OSTLER_STORE, value: "kubernetes:ostler/ostler"}
          ports:
            - {name: api, containerPort: 8270}
            - {name: api-9443, containerPort: 9443}
          livenessProbe:
            httpGet: {path: /healthz, port: api}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: api}
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 350m, memory: 384Mi}
            limits: {memory: 2Gi}
          volumeMounts:
            - {name: config, mountPath: /etc/ostler, readOnly: true}
            - {name: api, mountPath: /etc/ostler-api, readOnly: true}
            - {name: store, mountPath: /var/lib/ostler}
            - {name: admin-token, mountPath: /run/ostler}
      volumes:
        - name: config
          configMap: {name: ostler}
        - name: api
          secret: {secretName: ostler-api}
        - name: store
          emptyDir: {}
        - name: admin-token
          emptyDir: {medium: Memory}
---
apiVersion: v1
kind: Service
metadata: {name: ostler, namespace: ostler, labels: {app.kubernetes.io/name: ostler}}
spec:
  selector: {app.kubernetes.io/name: ostler}
  # Keep serving metrics while Ostler is not ready.
  publishNotReadyAddresses: true
  ports:
    - {name: api, port: 8270, targetPort: api}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: ostler, namespace: ostler}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: ostler}}
---
# Roles for people, who run `ostler` with their own kubeconfig. See docs/guides/on-call.md.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ostler-reader, namespace: ostler}
rules:
- {apiGroups: [""], resources: [pods], verbs: [list]}
- {apiGroups: [""], resources: [pods/proxy], verbs: [get]}
- {apiGroups: [""], resources: [secrets], resourceNames: [ostler-api], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ostler-operator, namespace: ostler}
rules:
- {apiGroups: [""], resources: [pods], verbs: [list]}
- {apiGroups: [""], resources: [pods/proxy], verbs: [get, create]}
- {apiGroups: [""], resources: [secrets], resourceNames: [ostler-api, ostler-admin], verbs: [get]}
