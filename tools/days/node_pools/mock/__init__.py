"""A mock of Kubernetes and Karpenter that stays cheap with 5,000 nodes, and counts the bytes of each resource."""
