# Shows which nodes Ostler would add to the cluster of your kubeconfig, and changes nothing.
#
#   ostler run -f ostler.yaml
#   ostler status                   # in a second terminal
workloads:
  cluster:
    kind: kubernetes
    # Remove this once the provider launches real machines and no other autoscaler runs.
    shadow: true
    pools:
      general:
        provider: trial
        min: 0
        max: 10
        # What one node offers to pods: see "Allocatable" in `kubectl describe node`.
        resources: {cpu: 3.9, memory: 15Gi}
        # Per hour, in any currency. Ostler prefers the cheapest pools that fit.
        price: 0.19

providers:
  # Simulated nodes need no cloud account. docs/providers/README.md lists the providers of real machines.
  trial: {type: kwok}

# To allow `ostler pause`, `drain`, `protect` and `cap`, create a token and name it here:
#   (umask 077; openssl rand -hex 32 > admin-token)
# api: {admin_token_file: admin-token}
