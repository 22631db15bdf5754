"""How `make bench-day` words the comparison of two autoscalers."""

import unittest

from outcome import ratios


class Ratios(unittest.TestCase):
    def test_a_gain_beyond_the_spread_is_claimed(self):
        self.assertEqual(ratios([(70, 100), (75, 100), (80, 100)]), "0.750 (0.700 to 0.800)")

    def test_a_gain_within_the_spread_is_level_even_if_every_pair_has_it(self):
        self.assertEqual(ratios([(90, 100), (97, 100), (99, 100)]), "0.970 (0.900 to 0.990, level)")

    def test_a_loss_in_some_pairs_is_level(self):
        self.assertEqual(ratios([(95, 100), (102, 100), (110, 100)]), "1.020 (0.950 to 1.100, level)")

    def test_a_wide_spread_does_not_hide_a_loss_in_every_pair(self):
        self.assertEqual(ratios([(110, 100), (200, 100), (1800, 100)]), "2.000 (1.100 to 18.000)")

    def test_pairs_without_a_ratio_are_left_out(self):
        self.assertEqual(ratios([(0, 0), (None, 5), (3, 4)]), "0.750 in one pair")
        self.assertEqual(ratios([(0, 0)]), "-")
