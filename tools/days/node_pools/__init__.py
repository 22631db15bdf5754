"""Benchmarks of a large cluster whose NodePools Ostler follows. docs/benchmarks.md describes the method.

`on_mock` is `make bench-node-pools`, and `beside_karpenter` is `make bench-pending-pod`.
"""
