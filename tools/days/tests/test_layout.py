"""The generated cluster of `make bench-node-pools` is one that the scheduler could have made."""

import unittest
from collections import Counter, defaultdict

from machines import ON_DEMAND, SPOT, Shape
from node_pools.catalogue import ZONES, Offering
from node_pools.layout import Spread, generate_layout

OFFERINGS = [
    Offering(f"m.{cpus}", capacity_type, zone, cpus, {}, Shape(cpus * 1000, cpus * 4096, 0), 110, 0)
    for cpus in range(4, 200, 4)
    for capacity_type in (SPOT, ON_DEMAND)
    for zone in ZONES
]


class GeneratedLayout(unittest.TestCase):
    def test_it_has_the_requested_size_and_violates_no_constraint(self):
        for nodes, pools in [(1, 1), (4, 2), (50, 200), (300, 20), (5000, 200)]:
            with self.subTest(nodes=nodes, pools=pools):
                layout = generate_layout(OFFERINGS, nodes, pools, seed=1)
                self.assertEqual((len(layout.nodes), len(layout.node_pools)), (nodes, pools))
                self.check_constraints(layout)

    def check_constraints(self, layout):
        hosts = defaultdict(list)
        for node in layout.nodes:
            requests = Shape(*map(sum, zip(*(app.requests for app in node.pods), strict=True)))
            self.assertTrue(node.offerings[0].holds(requests, len(node.pods)))
            for app in node.pods:
                hosts[app].append(node)

        for app in layout.apps:
            self.assertEqual(len(hosts[app]), app.replicas)
            self.assertEqual({node.group.node_pool for node in hosts[app]}, {app.node_pool})
            if app.spread is Spread.ANTI_AFFINITY:
                self.assertEqual(len({node.name for node in hosts[app]}), app.replicas)
            if app.spread is Spread.HARD_OVER_ZONES:
                counts = Counter(node.zone for node in hosts[app])
                self.assertLessEqual(max(counts.values()) - min(counts[zone] for zone in ZONES), 1)

    def test_a_seed_always_gives_the_same_cluster(self):
        self.assertEqual(generate_layout(OFFERINGS, 30, 3, seed=7), generate_layout(OFFERINGS, 30, 3, seed=7))
