# New nodes join, and the scheduler leaves some pods with a topology spread over. One plan launches all that these need.
end: 3min
workloads:
  cluster:
    buy_for_preferences: true
    expander: cost
    kind: kubernetes
    pools:
      general:
        labels: {karpenter.sh/nodepool: general, ostler.dev/nodepool: general}
        max: 1000
        max_age: "720h"
        provider: karpenter
        requirements:
        - {key: karpenter.k8s.aws/instance-family, operator: In, values: [c6a, c6i, m5, m5a, m6a, m6i, m7i, r5, r6a]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [on-demand, spot]}
        - {key: topology.kubernetes.io/zone, operator: In, values: [us-east-1a, us-east-1b, us-east-1c]}
        template:
          node_class: {group: karpenter.k8s.aws, kind: EC2NodeClass, name: default}
          node_pool: {name: general}
    scale_down:
      budgets: {general-1: {labels: {ostler.dev/nodepool: general}, nodes: "10%"}}
      local_storage: true
    max_spot_share: 100
providers:
  karpenter:
    boots: "60s"
    stops: "30s"
    prices: |
      c6a.2xlarge 0.0917 us-east-1a spot
      c6a.2xlarge 0.0860 us-east-1b spot
      c6a.2xlarge 0.0900 us-east-1c spot
      c6a.4xlarge 0.1832 us-east-1a spot
      c6a.4xlarge 0.2079 us-east-1b spot
      c6a.4xlarge 0.1838 us-east-1c spot
      c6a.8xlarge 0.3969 us-east-1a spot
      c6a.8xlarge 0.3344 us-east-1b spot
      c6a.8xlarge 0.3462 us-east-1c spot
      c6a.12xlarge 0.8359 us-east-1a spot
      c6a.12xlarge 0.7095 us-east-1b spot
      c6a.12xlarge 0.7975 us-east-1c spot
      c6a.16xlarge 0.9310 us-east-1a spot
      c6a.16xlarge 0.8036 us-east-1b spot
      c6a.16xlarge 0.7838 us-east-1c spot
      c6a.24xlarge 0.9796 us-east-1a spot
      c6a.24xlarge 1.1895 us-east-1b spot
      c6a.24xlarge 1.1459 us-east-1c spot
      c6a.32xlarge 2.3248 us-east-1a spot
      c6a.32xlarge 2.3099 us-east-1b spot
      c6a.32xlarge 2.0665 us-east-1c spot
      c6a.48xlarge 2.3115 us-east-1a spot
      c6a.48xlarge 2.2273 us-east-1b spot
      c6a.48xlarge 2.4582 us-east-1c spot
      c6a.large 0.0192 us-east-1a spot
      c6a.large 0.0190 us-east-1b spot
      c6a.large 0.0164 us-east-1c spot
      c6a.metal 1.7856 us-east-1a spot
      c6a.metal 2.1746 us-east-1b spot
      c6a.metal 1.9561 us-east-1c spot
      c6a.xlarge 0.0422 us-east-1a spot
      c6a.xlarge 0.0432 us-east-1b spot
      c6a.xlarge 0.0436 us-east-1c spot
      c6i.2xlarge 0.1178 us-east-1a spot
      c6i.2xlarge 0.1437 us-east-1b spot
      c6i.2xlarge 0.1160 us-east-1c spot
      c6i.4xlarge 0.1754 us-east-1a spot
      c6i.4xlarge 0.1854 us-east-1b spot
      c6i.4xlarge 0.1820 us-east-1c spot
      c6i.8xlarge 0.3996 us-east-1a spot
      c6i.8xlarge 0.3668 us-east-1b spot
      c6i.8xlarge 0.4202 us-east-1c spot
      c6i.12xlarge 0.6213 us-east-1a spot
      c6i.12xlarge 0.6458 us-east-1b spot
      c6i.12xlarge 0.5947 us-east-1c spot
      c6i.16xlarge 1.2513 us-east-1a spot
      c6i.16xlarge 1.1899 us-east-1b spot
      c6i.16xlarge 1.2917 us-east-1c spot
      c6i.24xlarge 1.6526 us-east-1a spot
      c6i.24xlarge 1.7913 us-east-1b spot
      c6i.24xlarge 1.6478 us-east-1c spot
      c6i.32xlarge 2.8748 us-east-1a spot
      c6i.32xlarge 3.3732 us-east-1b spot
      c6i.32xlarge 3.1121 us-east-1c spot
      c6i.large 0.0329 us-east-1a spot
      c6i.large 0.0318 us-east-1b spot
      c6i.large 0.0337 us-east-1c spot
      c6i.metal 2.3022 us-east-1a spot
      c6i.metal 2.3663 us-east-1b spot
      c6i.metal 2.2014 us-east-1c spot
      c6i.xlarge 0.0631 us-east-1a spot
      c6i.xlarge 0.0621 us-east-1b spot
      c6i.xlarge 0.0596 us-east-1c spot
      m5a.2xlarge 0.1095 us-east-1a spot
      m5a.2xlarge 0.1163 us-east-1b spot
      m5a.2xlarge 0.1042 us-east-1c spot
      m5a.4xlarge 0.2182 us-east-1a spot
      m5a.4xlarge 0.2107 us-east-1b spot
      m5a.4xlarge 0.1842 us-east-1c spot
      m5a.8xlarge 0.5780 us-east-1a spot
      m5a.8xlarge 0.6445 us-east-1b spot
      m5a.8xlarge 0.6128 us-east-1c spot
      m5a.12xlarge 0.7197 us-east-1a spot
      m5a.12xlarge 0.6379 us-east-1b spot
      m5a.12xlarge 0.5605 us-east-1c spot
      m5a.16xlarge 0.6630 us-east-1a spot
      m5a.16xlarge 0.5510 us-east-1b spot
      m5a.16xlarge 0.5984 us-east-1c spot
      m5a.24xlarge 2.0871 us-east-1a spot
      m5a.24xlarge 2.0657 us-east-1b spot
      m5a.24xlarge 2.0266 us-east-1c spot
      m5a.large 0.0265 us-east-1a spot
      m5a.large 0.0260 us-east-1b spot
      m5a.large 0.0271 us-east-1c spot
      m5a.xlarge 0.0758 us-east-1a spot
      m5a.xlarge 0.0724 us-east-1b spot
      m5a.xlarge 0.0648 us-east-1c spot
      m5.2xlarge 0.1526 us-east-1a spot
      m5.2xlarge 0.1563 us-east-1b spot
      m5.2xlarge 0.1390 us-east-1c spot
      m5.4xlarge 0.3409 us-east-1a spot
      m5.4xlarge 0.3577 us-east-1b spot
      m5.4xlarge 0.3252 us-east-1c spot
      m5.8xlarge 0.6126 us-east-1a spot
      m5.8xlarge 0.6299 us-east-1b spot
      m5.8xlarge 0.6656 us-east-1c spot
      m5.12xlarge 0.9281 us-east-1a spot
      m5.12xlarge 0.8867 us-east-1b spot
      m5.12xlarge 0.7549 us-east-1c spot
      m5.16xlarge 1.3450 us-east-1a spot
      m5.16xlarge 1.2345 us-east-1b spot
      m5.16xlarge 1.5389 us-east-1c spot
      m5.24xlarge 1.6513 us-east-1a spot
      m5.24xlarge 1.6492 us-east-1b spot
      m5.24xlarge 2.2712 us-east-1c spot
      m5.large 0.0329 us-east-1a spot
      m5.large 0.0307 us-east-1b spot
      m5.large 0.0287 us-east-1c spot
      m5.metal 1.2687 us-east-1a spot
      m5.metal 1.3534 us-east-1b spot
      m5.metal 1.5879 us-east-1c spot
      m5.xlarge 0.0916 us-east-1a spot
      m5.xlarge 0.0972 us-east-1b spot
      m5.xlarge 0.0952 us-east-1c spot
      m6a.2xlarge 0.1428 us-east-1a spot
      m6a.2xlarge 0.1284 us-east-1b spot
      m6a.2xlarge 0.1722 us-east-1c spot
      m6a.4xlarge 0.1873 us-east-1a spot
      m6a.4xlarge 0.2126 us-east-1b spot
      m6a.4xlarge 0.2172 us-east-1c spot
      m6a.8xlarge 0.5336 us-east-1a spot
      m6a.8xlarge 0.5800 us-east-1b spot
      m6a.8xlarge 0.6208 us-east-1c spot
      m6a.12xlarge 0.7165 us-east-1a spot
      m6a.12xlarge 0.7154 us-east-1b spot
      m6a.12xlarge 0.8144 us-east-1c spot
      m6a.16xlarge 1.0500 us-east-1a spot
      m6a.16xlarge 1.2480 us-east-1b spot
      m6a.16xlarge 1.0608 us-east-1c spot
      m6a.24xlarge 1.2348 us-east-1a spot
      m6a.24xlarge 1.2868 us-east-1b spot
      m6a.24xlarge 1.2047 us-east-1c spot
      m6a.32xlarge 1.6728 us-east-1a spot
      m6a.32xlarge 1.7033 us-east-1b spot
      m6a.32xlarge 1.6202 us-east-1c spot
      m6a.48xlarge 2.8477 us-east-1a spot
      m6a.48xlarge 2.8582 us-east-1b spot
      m6a.48xlarge 2.5594 us-east-1c spot
      m6a.large 0.0281 us-east-1a spot
      m6a.large 0.0288 us-east-1b spot
      m6a.large 0.0307 us-east-1c spot
      m6a.metal 2.5412 us-east-1a spot
      m6a.metal 2.2900 us-east-1b spot
      m6a.metal 2.5558 us-east-1c spot
      m6a.xlarge 0.0565 us-east-1a spot
      m6a.xlarge 0.0599 us-east-1b spot
      m6a.xlarge 0.0573 us-east-1c spot
      m6i.2xlarge 0.1429 us-east-1a spot
      m6i.2xlarge 0.1567 us-east-1b spot
      m6i.2xlarge 0.1387 us-east-1c spot
      m6i.4xlarge 0.3094 us-east-1a spot
      m6i.4xlarge 0.2757 us-east-1b spot
      m6i.4xlarge 0.2696 us-east-1c spot
      m6i.8xlarge 0.6434 us-east-1a spot
      m6i.8xlarge 0.5552 us-east-1b spot
      m6i.8xlarge 0.5377 us-east-1c spot
      m6i.12xlarge 1.0263 us-east-1a spot
      m6i.12xlarge 0.9971 us-east-1b spot
      m6i.12xlarge 1.0077 us-east-1c spot
      m6i.16xlarge 1.7108 us-east-1a spot
      m6i.16xlarge 1.5660 us-east-1b spot
      m6i.16xlarge 1.6346 us-east-1c spot
      m6i.24xlarge 1.9616 us-east-1a spot
      m6i.24xlarge 1.9221 us-east-1b spot
      m6i.24xlarge 2.4555 us-east-1c spot
      m6i.32xlarge 3.1630 us-east-1a spot
      m6i.32xlarge 3.2132 us-east-1b spot
      m6i.32xlarge 3.2121 us-east-1c spot
      m6i.large 0.0315 us-east-1a spot
      m6i.large 0.0273 us-east-1b spot
      m6i.large 0.0271 us-east-1c spot
      m6i.metal 2.9208 us-east-1a spot
      m6i.metal 3.3138 us-east-1b spot
      m6i.metal 2.8397 us-east-1c spot
      m6i.xlarge 0.0965 us-east-1a spot
      m6i.xlarge 0.0929 us-east-1b spot
      m6i.xlarge 0.0917 us-east-1c spot
      m7i.2xlarge 0.1331 us-east-1a spot
      m7i.2xlarge 0.1424 us-east-1b spot
      m7i.2xlarge 0.1348 us-east-1c spot
      m7i.4xlarge 0.2754 us-east-1a spot
      m7i.4xlarge 0.2878 us-east-1b spot
      m7i.4xlarge 0.2288 us-east-1c spot
      m7i.8xlarge 0.6763 us-east-1a spot
      m7i.8xlarge 0.6216 us-east-1b spot
      m7i.8xlarge 0.6174 us-east-1c spot
      m7i.12xlarge 0.8044 us-east-1a spot
      m7i.12xlarge 0.6988 us-east-1b spot
      m7i.12xlarge 0.7680 us-east-1c spot
      m7i.16xlarge 0.8889 us-east-1a spot
      m7i.16xlarge 0.8556 us-east-1b spot
      m7i.16xlarge 0.7609 us-east-1c spot
      m7i.24xlarge 1.2748 us-east-1a spot
      m7i.24xlarge 1.2727 us-east-1b spot
      m7i.24xlarge 1.2519 us-east-1c spot
      m7i.48xlarge 5.3267 us-east-1a spot
      m7i.48xlarge 3.9919 us-east-1b spot
      m7i.48xlarge 5.1868 us-east-1c spot
      m7i.large 0.0388 us-east-1a spot
      m7i.large 0.0442 us-east-1b spot
      m7i.large 0.0409 us-east-1c spot
      m7i.metal-24xl 1.3640 us-east-1a spot
      m7i.metal-24xl 1.4592 us-east-1b spot
      m7i.metal-24xl 1.5078 us-east-1c spot
      m7i.metal-48xl 2.9501 us-east-1a spot
      m7i.metal-48xl 3.0461 us-east-1b spot
      m7i.metal-48xl 3.1509 us-east-1c spot
      m7i.xlarge 0.0621 us-east-1a spot
      m7i.xlarge 0.0678 us-east-1b spot
      m7i.xlarge 0.0597 us-east-1c spot
      r5.2xlarge 0.1349 us-east-1a spot
      r5.2xlarge 0.1545 us-east-1b spot
      r5.2xlarge 0.1716 us-east-1c spot
      r5.4xlarge 0.2543 us-east-1a spot
      r5.4xlarge 0.2311 us-east-1b spot
      r5.4xlarge 0.2592 us-east-1c spot
      r5.8xlarge 0.8832 us-east-1a spot
      r5.8xlarge 0.9144 us-east-1b spot
      r5.8xlarge 0.8919 us-east-1c spot
      r5.12xlarge 0.6780 us-east-1a spot
      r5.12xlarge 0.7828 us-east-1b spot
      r5.12xlarge 0.7696 us-east-1c spot
      r5.16xlarge 1.6233 us-east-1a spot
      r5.16xlarge 1.4677 us-east-1b spot
      r5.16xlarge 1.4519 us-east-1c spot
      r5.24xlarge 1.2958 us-east-1a spot
      r5.24xlarge 1.4610 us-east-1b spot
      r5.24xlarge 1.4836 us-east-1c spot
      r5.large 0.0477 us-east-1a spot
      r5.large 0.0455 us-east-1b spot
      r5.large 0.0492 us-east-1c spot
      r5.metal 2.5251 us-east-1a spot
      r5.metal 2.3384 us-east-1b spot
      r5.metal 2.4265 us-east-1c spot
      r5.xlarge 0.1093 us-east-1a spot
      r5.xlarge 0.0843 us-east-1b spot
      r5.xlarge 0.0961 us-east-1c spot
      r6a.2xlarge 0.1574 us-east-1a spot
      r6a.2xlarge 0.1472 us-east-1b spot
      r6a.2xlarge 0.1692 us-east-1c spot
      r6a.4xlarge 0.1938 us-east-1a spot
      r6a.4xlarge 0.2280 us-east-1b spot
      r6a.4xlarge 0.2491 us-east-1c spot
      r6a.8xlarge 0.5762 us-east-1a spot
      r6a.8xlarge 0.5927 us-east-1b spot
      r6a.8xlarge 0.6374 us-east-1c spot
      r6a.12xlarge 0.8759 us-east-1a spot
      r6a.12xlarge 0.7329 us-east-1b spot
      r6a.12xlarge 0.7796 us-east-1c spot
      r6a.16xlarge 1.2821 us-east-1a spot
      r6a.16xlarge 1.2501 us-east-1b spot
      r6a.16xlarge 1.1290 us-east-1c spot
      r6a.24xlarge 1.6181 us-east-1a spot
      r6a.24xlarge 1.5938 us-east-1b spot
      r6a.24xlarge 1.9072 us-east-1c spot
      r6a.32xlarge 1.8973 us-east-1a spot
      r6a.32xlarge 1.6861 us-east-1b spot
      r6a.32xlarge 2.0384 us-east-1c spot
      r6a.48xlarge 3.6780 us-east-1a spot
      r6a.48xlarge 4.2522 us-east-1b spot
      r6a.48xlarge 4.3147 us-east-1c spot
      r6a.large 0.0320 us-east-1a spot
      r6a.large 0.0310 us-east-1b spot
      r6a.large 0.0334 us-east-1c spot
      r6a.metal 4.1441 us-east-1a spot
      r6a.metal 3.6357 us-east-1b spot
      r6a.metal 3.5741 us-east-1c spot
      r6a.xlarge 0.0802 us-east-1a spot
      r6a.xlarge 0.0779 us-east-1b spot
      r6a.xlarge 0.0680 us-east-1c spot
timeline:
  - {at: 0s, event: daemon_set, requests: {cpu: 50m, memory: 64Mi}}
  - {at: 0s, event: daemon_set, requests: {cpu: 100m, memory: 64Mi}}
  - {at: 0s, event: daemon_set, requests: {cpu: 30m, memory: 120Mi}}
  - {at: 0s, event: daemon_set, requests: {cpu: 100m, memory: 200Mi}}
  - {at: 0s, event: daemon_set, requests: {cpu: 50m, memory: 64Mi}}
  - {at: 0s, event: daemon_set, requests: {cpu: 300m, memory: 512Mi}}
  - {at: 0s, event: apply, manifests: [{apiVersion: apps/v1, kind: Deployment, metadata: {name: single-pinned-0}, spec: {replicas: 1, selector: {matchLabels: {app: single-pinned-0}}, template: {metadata: {labels: {app: single-pinned-0}, annotations: {karpenter.sh/do-not-disrupt: "true"}}, spec: {containers: [{name: main, resources: {requests: {cpu: 100m, memory: 512Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-1}, spec: {replicas: 1, selector: {matchLabels: {app: single-1}}, template: {metadata: {labels: {app: single-1}}, spec: {containers: [{name: main, resources: {requests: {cpu: 100m, memory: 512Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-2}, spec: {replicas: 1, selector: {matchLabels: {app: single-2}}, template: {metadata: {labels: {app: single-2}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-3}, spec: {replicas: 1, selector: {matchLabels: {app: single-3}}, template: {metadata: {labels: {app: single-3}}, spec: {containers: [{name: main, resources: {requests: {cpu: 250m, memory: 256Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-4}, spec: {replicas: 1, selector: {matchLabels: {app: single-4}}, template: {metadata: {labels: {app: single-4}}, spec: {containers: [{name: main, resources: {requests: {cpu: 50m, memory: 256Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-5}, spec: {replicas: 1, selector: {matchLabels: {app: single-5}}, template: {metadata: {labels: {app: single-5}}, spec: {containers: [{name: main, resources: {requests: {cpu: 250m, memory: 128Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-6}, spec: {replicas: 1, selector: {matchLabels: {app: single-6}}, template: {metadata: {labels: {app: single-6}}, spec: {containers: [{name: main, resources: {requests: {cpu: 100m, memory: 128Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-7}, spec: {replicas: 1, selector: {matchLabels: {app: single-7}}, template: {metadata: {labels: {app: single-7}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-8}, spec: {replicas: 1, selector: {matchLabels: {app: single-8}}, template: {metadata: {labels: {app: single-8}}, spec: {containers: [{name: main, resources: {requests: {cpu: 50m, memory: 128Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-9}, spec: {replicas: 1, selector: {matchLabels: {app: single-9}}, template: {metadata: {labels: {app: single-9}}, spec: {containers: [{name: main, resources: {requests: {cpu: 250m, memory: 512Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-10}, spec: {replicas: 1, selector: {matchLabels: {app: single-10}}, template: {metadata: {labels: {app: single-10}}, spec: {containers: [{name: main, resources: {requests: {cpu: 50m, memory: 128Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-11}, spec: {replicas: 1, selector: {matchLabels: {app: single-11}}, template: {metadata: {labels: {app: single-11}}, spec: {containers: [{name: main, resources: {requests: {cpu: 250m, memory: 256Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-12}, spec: {replicas: 1, selector: {matchLabels: {app: single-12}}, template: {metadata: {labels: {app: single-12}}, spec: {containers: [{name: main, resources: {requests: {cpu: 50m, memory: 256Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-13}, spec: {replicas: 1, selector: {matchLabels: {app: single-13}}, template: {metadata: {labels: {app: single-13}}, spec: {containers: [{name: main, resources: {requests: {cpu: 50m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-14}, spec: {replicas: 1, selector: {matchLabels: {app: single-14}}, template: {metadata: {labels: {app: single-14}}, spec: {containers: [{name: main, resources: {requests: {cpu: 50m, memory: 512Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-15}, spec: {replicas: 1, selector: {matchLabels: {app: single-15}}, template: {metadata: {labels: {app: single-15}}, spec: {containers: [{name: main, resources: {requests: {cpu: 50m, memory: 128Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-16}, spec: {replicas: 1, selector: {matchLabels: {app: single-16}}, template: {metadata: {labels: {app: single-16}}, spec: {containers: [{name: main, resources: {requests: {cpu: 100m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-17}, spec: {replicas: 1, selector: {matchLabels: {app: single-17}}, template: {metadata: {labels: {app: single-17}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 512Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-18}, spec: {replicas: 1, selector: {matchLabels: {app: single-18}}, template: {metadata: {labels: {app: single-18}}, spec: {containers: [{name: main, resources: {requests: {cpu: 50m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-19}, spec: {replicas: 1, selector: {matchLabels: {app: single-19}}, template: {metadata: {labels: {app: single-19}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 128Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-pinned-20}, spec: {replicas: 1, selector: {matchLabels: {app: single-pinned-20}}, template: {metadata: {labels: {app: single-pinned-20}, annotations: {karpenter.sh/do-not-disrupt: "true"}}, spec: {containers: [{name: main, resources: {requests: {cpu: 250m, memory: 512Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-21}, spec: {replicas: 1, selector: {matchLabels: {app: single-21}}, template: {metadata: {labels: {app: single-21}}, spec: {containers: [{name: main, resources: {requests: {cpu: 50m, memory: 256Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-22}, spec: {replicas: 1, selector: {matchLabels: {app: single-22}}, template: {metadata: {labels: {app: single-22}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-23}, spec: {replicas: 1, selector: {matchLabels: {app: single-23}}, template: {metadata: {labels: {app: single-23}}, spec: {containers: [{name: main, resources: {requests: {cpu: 100m, memory: 256Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-24}, spec: {replicas: 1, selector: {matchLabels: {app: single-24}}, template: {metadata: {labels: {app: single-24}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-25}, spec: {replicas: 1, selector: {matchLabels: {app: single-25}}, template: {metadata: {labels: {app: single-25}}, spec: {containers: [{name: main, resources: {requests: {cpu: 250m, memory: 512Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-26}, spec: {replicas: 1, selector: {matchLabels: {app: single-26}}, template: {metadata: {labels: {app: single-26}}, spec: {containers: [{name: main, resources: {requests: {cpu: 250m, memory: 512Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-27}, spec: {replicas: 1, selector: {matchLabels: {app: single-27}}, template: {metadata: {labels: {app: single-27}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 512Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-28}, spec: {replicas: 1, selector: {matchLabels: {app: single-28}}, template: {metadata: {labels: {app: single-28}}, spec: {containers: [{name: main, resources: {requests: {cpu: 100m, memory: 256Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-29}, spec: {replicas: 1, selector: {matchLabels: {app: single-29}}, template: {metadata: {labels: {app: single-29}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 128Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-30}, spec: {replicas: 1, selector: {matchLabels: {app: single-30}}, template: {metadata: {labels: {app: single-30}}, spec: {containers: [{name: main, resources: {requests: {cpu: 100m, memory: 128Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-31}, spec: {replicas: 1, selector: {matchLabels: {app: single-31}}, template: {metadata: {labels: {app: single-31}}, spec: {containers: [{name: main, resources: {requests: {cpu: 50m, memory: 256Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-32}, spec: {replicas: 1, selector: {matchLabels: {app: single-32}}, template: {metadata: {labels: {app: single-32}}, spec: {containers: [{name: main, resources: {requests: {cpu: 100m, memory: 128Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-33}, spec: {replicas: 1, selector: {matchLabels: {app: single-33}}, template: {metadata: {labels: {app: single-33}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 512Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-34}, spec: {replicas: 1, selector: {matchLabels: {app: single-34}}, template: {metadata: {labels: {app: single-34}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-35}, spec: {replicas: 1, selector: {matchLabels: {app: single-35}}, template: {metadata: {labels: {app: single-35}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-36}, spec: {replicas: 1, selector: {matchLabels: {app: single-36}}, template: {metadata: {labels: {app: single-36}}, spec: {containers: [{name: main, resources: {requests: {cpu: 250m, memory: 256Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-37}, spec: {replicas: 1, selector: {matchLabels: {app: single-37}}, template: {metadata: {labels: {app: single-37}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 256Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-38}, spec: {replicas: 1, selector: {matchLabels: {app: single-38}}, template: {metadata: {labels: {app: single-38}}, spec: {containers: [{name: main, resources: {requests: {cpu: 100m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-39}, spec: {replicas: 1, selector: {matchLabels: {app: single-39}}, template: {metadata: {labels: {app: single-39}}, spec: {containers: [{name: main, resources: {requests: {cpu: 100m, memory: 128Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-pinned-40}, spec: {replicas: 1, selector: {matchLabels: {app: single-pinned-40}}, template: {metadata: {labels: {app: single-pinned-40}, annotations: {karpenter.sh/do-not-disrupt: "true"}}, spec: {containers: [{name: main, resources: {requests: {cpu: 50m, memory: 256Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-41}, spec: {replicas: 1, selector: {matchLabels: {app: single-41}}, template: {metadata: {labels: {app: single-41}}, spec: {containers: [{name: main, resources: {requests: {cpu: 250m, memory: 128Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-42}, spec: {replicas: 1, selector: {matchLabels: {app: single-42}}, template: {metadata: {labels: {app: single-42}}, spec: {containers: [{name: main, resources: {requests: {cpu: 50m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-43}, spec: {replicas: 1, selector: {matchLabels: {app: single-43}}, template: {metadata: {labels: {app: single-43}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-44}, spec: {replicas: 1, selector: {matchLabels: {app: single-44}}, template: {metadata: {labels: {app: single-44}}, spec: {containers: [{name: main, resources: {requests: {cpu: 50m, memory: 256Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-45}, spec: {replicas: 1, selector: {matchLabels: {app: single-45}}, template: {metadata: {labels: {app: single-45}}, spec: {containers: [{name: main, resources: {requests: {cpu: 250m, memory: 128Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-46}, spec: {replicas: 1, selector: {matchLabels: {app: single-46}}, template: {metadata: {labels: {app: single-46}}, spec: {containers: [{name: main, resources: {requests: {cpu: 100m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-47}, spec: {replicas: 1, selector: {matchLabels: {app: single-47}}, template: {metadata: {labels: {app: single-47}}, spec: {containers: [{name: main, resources: {requests: {cpu: 250m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-48}, spec: {replicas: 1, selector: {matchLabels: {app: single-48}}, template: {metadata: {labels: {app: single-48}}, spec: {containers: [{name: main, resources: {requests: {cpu: 100m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-49}, spec: {replicas: 1, selector: {matchLabels: {app: single-49}}, template: {metadata: {labels: {app: single-49}}, spec: {containers: [{name: main, resources: {requests: {cpu: 100m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-50}, spec: {replicas: 1, selector: {matchLabels: {app: single-50}}, template: {metadata: {labels: {app: single-50}}, spec: {containers: [{name: main, resources: {requests: {cpu: 100m, memory: 512Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-51}, spec: {replicas: 1, selector: {matchLabels: {app: single-51}}, template: {metadata: {labels: {app: single-51}}, spec: {containers: [{name: main, resources: {requests: {cpu: 250m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-52}, spec: {replicas: 1, selector: {matchLabels: {app: single-52}}, template: {metadata: {labels: {app: single-52}}, spec: {containers: [{name: main, resources: {requests: {cpu: 250m, memory: 512Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-53}, spec: {replicas: 1, selector: {matchLabels: {app: single-53}}, template: {metadata: {labels: {app: single-53}}, spec: {containers: [{name: main, resources: {requests: {cpu: 50m, memory: 256Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-54}, spec: {replicas: 1, selector: {matchLabels: {app: single-54}}, template: {metadata: {labels: {app: single-54}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 128Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-55}, spec: {replicas: 1, selector: {matchLabels: {app: single-55}}, template: {metadata: {labels: {app: single-55}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 64Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-56}, spec: {replicas: 1, selector: {matchLabels: {app: single-56}}, template: {metadata: {labels: {app: single-56}}, spec: {containers: [{name: main, resources: {requests: {cpu: 20m, memory: 128Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-57}, spec: {replicas: 1, selector: {matchLabels: {app: single-57}}, template: {metadata: {labels: {app: single-57}}, spec: {containers: [{name: main, resources: {requests: {cpu: 50m, memory: 512Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-58}, spec: {replicas: 1, selector: {matchLabels: {app: single-58}}, template: {metadata: {labels: {app: single-58}}, spec: {containers: [{name: main, resources: {requests: {cpu: 250m, memory: 128Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-59}, spec: {replicas: 1, selector: {matchLabels: {app: single-59}}, template: {metadata: {labels: {app: single-59}}, spec: {containers: [{name: main, resources: {requests: {cpu: 250m, memory: 256Mi}}}]}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-zonal-0a}, spec: {replicas: 1, selector: {matchLabels: {app: single-zonal-0a}}, template: {metadata: {labels: {app: single-zonal-0a}}, spec: {containers: [{name: main, resources: {requests: {cpu: 500m, memory: 2000Mi}}}], nodeSelector: {topology.kubernetes.io/zone: us-east-1a}}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-zonal-0b}, spec: {replicas: 1, selector: {matchLabels: {app: single-zonal-0b}}, template: {metadata: {labels: {app: single-zonal-0b}}, spec: {containers: [{name: main, resources: {requests: {cpu: 500m, memory: 2000Mi}}}], nodeSelector: {topology.kubernetes.io/zone: us-east-1b}}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-zonal-0c}, spec: {replicas: 1, selector: {matchLabels: {app: single-zonal-0c}}, template: {metadata: {labels: {app: single-zonal-0c}}, spec: {containers: [{name: main, resources: {requests: {cpu: 500m, memory: 2000Mi}}}], nodeSelector: {topology.kubernetes.io/zone: us-east-1c}}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-zonal-1a}, spec: {replicas: 1, selector: {matchLabels: {app: single-zonal-1a}}, template: {metadata: {labels: {app: single-zonal-1a}}, spec: {containers: [{name: main, resources: {requests: {cpu: 1000m, memory: 4000Mi}}}], nodeSelector: {topology.kubernetes.io/zone: us-east-1a}}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-zonal-1b}, spec: {replicas: 1, selector: {matchLabels: {app: single-zonal-1b}}, template: {metadata: {labels: {app: single-zonal-1b}}, spec: {containers: [{name: main, resources: {requests: {cpu: 1000m, memory: 4000Mi}}}], nodeSelector: {topology.kubernetes.io/zone: us-east-1b}}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-zonal-1c}, spec: {replicas: 1, selector: {matchLabels: {app: single-zonal-1c}}, template: {metadata: {labels: {app: single-zonal-1c}}, spec: {containers: [{name: main, resources: {requests: {cpu: 1000m, memory: 4000Mi}}}], nodeSelector: {topology.kubernetes.io/zone: us-east-1c}}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-zonal-2a}, spec: {replicas: 1, selector: {matchLabels: {app: single-zonal-2a}}, template: {metadata: {labels: {app: single-zonal-2a}}, spec: {containers: [{name: main, resources: {requests: {cpu: 1000m, memory: 4000Mi}}}], nodeSelector: {topology.kubernetes.io/zone: us-east-1a}}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-zonal-2b}, spec: {replicas: 1, selector: {matchLabels: {app: single-zonal-2b}}, template: {metadata: {labels: {app: single-zonal-2b}}, spec: {containers: [{name: main, resources: {requests: {cpu: 1000m, memory: 4000Mi}}}], nodeSelector: {topology.kubernetes.io/zone: us-east-1b}}}}}, {apiVersion: apps/v1, kind: Deployment, metadata: {name: single-zonal-2c}, spec: {replicas: 1, selector: {matchLabels: {app: single-zonal-2c}}, template: {metadata: {labels: {app: single-zonal-2c}}, spec: {containers: [{name: main, resources: {requests: {cpu: 1000m, memory: 4000Mi}}}], nodeSelector: {topology.kubernetes.io/zone: us-east-1c}}}}}]}
  - {at: 0s, event: pods, app: job-41, replicas: 1, requests: {cpu: 3500m, memory: 7168Mi}, job: true}
  - {at: 0s, event: pods, app: web-0, replicas: 10, requests: {cpu: 300m, memory: 1228Mi}, job: false, startup: 20s, min_available: 7}
  - {at: 0s, event: pods, app: web-1, replicas: 4, requests: {cpu: 250m, memory: 1536Mi}, job: false, startup: 20s, min_available: 3, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-10, replicas: 3, requests: {cpu: 300m, memory: 1228Mi}, job: false, startup: 20s, min_available: 2, spread: topology.kubernetes.io/zone, anti_affinity: kubernetes.io/hostname}
  - {at: 0s, event: pods, app: web-11, replicas: 37, requests: {cpu: 150m, memory: 153Mi}, job: false, startup: 20s, min_available: 27, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-12, replicas: 22, requests: {cpu: 1000m, memory: 2048Mi}, job: false, startup: 20s, min_available: 16}
  - {at: 0s, event: pods, app: web-13, replicas: 6, requests: {cpu: 300m, memory: 614Mi}, job: false, startup: 20s, min_available: 4, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-14, replicas: 29, requests: {cpu: 1500m, memory: 3072Mi}, job: false, startup: 20s, min_available: 21}
  - {at: 0s, event: pods, app: web-15, replicas: 15, requests: {cpu: 500m, memory: 1024Mi}, job: false, startup: 20s, min_available: 11}
  - {at: 0s, event: pods, app: web-16, replicas: 17, requests: {cpu: 300m, memory: 1843Mi}, job: false, startup: 20s, min_available: 12, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-17, replicas: 2, requests: {cpu: 1000m, memory: 3072Mi}, job: false, startup: 20s, min_available: 1, spread: topology.kubernetes.io/zone, anti_affinity: kubernetes.io/hostname}
  - {at: 0s, event: pods, app: web-18, replicas: 4, requests: {cpu: 1500m, memory: 4608Mi}, job: false, startup: 20s, min_available: 3}
  - {at: 0s, event: pods, app: web-19, replicas: 20, requests: {cpu: 500m, memory: 1536Mi}, job: false, startup: 20s, min_available: 15}
  - {at: 0s, event: pods, app: web-2, replicas: 26, requests: {cpu: 2000m, memory: 6144Mi}, job: false, startup: 20s, min_available: 19}
  - {at: 0s, event: pods, app: web-20, replicas: 18, requests: {cpu: 1500m, memory: 3072Mi}, job: false, startup: 20s, min_available: 13}
  - {at: 0s, event: pods, app: web-21, replicas: 19, requests: {cpu: 750m, memory: 3072Mi}, job: false, startup: 20s, min_available: 14, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-22, replicas: 15, requests: {cpu: 1000m, memory: 6144Mi}, job: false, startup: 20s, min_available: 11}
  - {at: 0s, event: pods, app: web-23, replicas: 3, requests: {cpu: 300m, memory: 307Mi}, job: false, startup: 20s, min_available: 2}
  - {at: 0s, event: pods, app: web-24, replicas: 3, requests: {cpu: 100m, memory: 307Mi}, job: false, startup: 20s, min_available: 2, spread: topology.kubernetes.io/zone, anti_affinity: kubernetes.io/hostname}
  - {at: 0s, event: pods, app: web-25, replicas: 3, requests: {cpu: 750m, memory: 1536Mi}, job: false, startup: 20s, min_available: 2}
  - {at: 0s, event: pods, app: web-26, replicas: 6, requests: {cpu: 300m, memory: 307Mi}, job: false, startup: 20s, min_available: 4}
  - {at: 0s, event: pods, app: web-27, replicas: 2, requests: {cpu: 750m, memory: 2304Mi}, job: false, startup: 20s, min_available: 1, anti_affinity: kubernetes.io/hostname}
  - {at: 0s, event: pods, app: web-28, replicas: 2, requests: {cpu: 2000m, memory: 12288Mi}, job: false, startup: 20s, min_available: 1, anti_affinity: kubernetes.io/hostname}
  - {at: 0s, event: pods, app: web-29, replicas: 2, requests: {cpu: 1500m, memory: 4608Mi}, job: false, startup: 20s, min_available: 1, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-3, replicas: 4, requests: {cpu: 500m, memory: 512Mi}, job: false, startup: 20s, min_available: 3}
  - {at: 0s, event: pods, app: web-30, replicas: 6, requests: {cpu: 300m, memory: 614Mi}, job: false, startup: 20s, min_available: 4, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-31, replicas: 3, requests: {cpu: 300m, memory: 614Mi}, job: false, startup: 20s, min_available: 2, anti_affinity: kubernetes.io/hostname}
  - {at: 0s, event: pods, app: web-32, replicas: 2, requests: {cpu: 100m, memory: 307Mi}, job: false, startup: 20s, min_available: 1, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-33, replicas: 41, requests: {cpu: 1500m, memory: 4608Mi}, job: false, startup: 20s, min_available: 30, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-34, replicas: 20, requests: {cpu: 1500m, memory: 3072Mi}, job: false, startup: 20s, min_available: 15, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-35, replicas: 9, requests: {cpu: 500m, memory: 1536Mi}, job: false, startup: 20s, min_available: 6, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-36, replicas: 8, requests: {cpu: 750m, memory: 768Mi}, job: false, startup: 20s, min_available: 6}
  - {at: 0s, event: pods, app: web-37, replicas: 4, requests: {cpu: 1000m, memory: 6144Mi}, job: false, startup: 20s, min_available: 3, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-38, replicas: 3, requests: {cpu: 250m, memory: 512Mi}, job: false, startup: 20s, min_available: 2, anti_affinity: kubernetes.io/hostname}
  - {at: 0s, event: pods, app: web-39, replicas: 21, requests: {cpu: 250m, memory: 512Mi}, job: false, startup: 20s, min_available: 15, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-4, replicas: 9, requests: {cpu: 750m, memory: 1536Mi}, job: false, startup: 20s, min_available: 6}
  - {at: 0s, event: pods, app: web-5, replicas: 16, requests: {cpu: 150m, memory: 307Mi}, job: false, startup: 20s, min_available: 12}
  - {at: 0s, event: pods, app: web-6, replicas: 2, requests: {cpu: 1000m, memory: 3072Mi}, job: false, startup: 20s, min_available: 1}
  - {at: 0s, event: pods, app: web-7, replicas: 19, requests: {cpu: 1500m, memory: 3072Mi}, job: false, startup: 20s, min_available: 14}
  - {at: 0s, event: pods, app: web-8, replicas: 34, requests: {cpu: 300m, memory: 614Mi}, job: false, startup: 20s, min_available: 25}
  - {at: 0s, event: pods, app: web-9, replicas: 13, requests: {cpu: 250m, memory: 256Mi}, job: false, startup: 20s, min_available: 9}
  - {at: 22s, event: pods, app: web-4, replicas: 8, requests: {cpu: 750m, memory: 1536Mi}, job: false, startup: 20s, min_available: 6}
  - {at: 43s, event: pods, app: web-33, replicas: 40, requests: {cpu: 1500m, memory: 4608Mi}, job: false, startup: 20s, min_available: 30, spread: topology.kubernetes.io/zone}
expect: {waiting: 0}
