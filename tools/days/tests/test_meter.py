"""What a live day counts."""

import unittest

from meter import Meter, Rental

HOUR = 3600


def meter_with_service(replicas):
    meter = Meter(begin=2 * HOUR, end=10 * HOUR)
    meter.set_replicas("web", replicas)
    for _ in range(replicas):
        meter.add_ready_pods("web", 1, now=0)
    return meter


class WarmUp(unittest.TestCase):
    def test_only_the_measured_hours_are_billed(self):
        meter = Meter(begin=2 * HOUR, end=10 * HOUR)
        meter.rentals = {
            "gone before": Rental(100, 0, HOUR),
            "inherited": Rental(1, 0, 3 * HOUR),
            "launched": Rental(10, 8 * HOUR),
            "launched after": Rental(100, 11 * HOUR),
        }
        self.assertEqual(meter.outcome(meter.end)[:2], (21, 1))
        self.assertEqual(meter.outcome(9 * HOUR).bill, 11)

    def test_earlier_evictions_waits_and_losses_do_not_count(self):
        meter = meter_with_service(2)
        meter.add_eviction(HOUR)
        meter.add_wait(created=HOUR, now=3 * HOUR)
        meter.add_ready_pods("web", -1, now=HOUR)
        meter.add_ready_pods("web", 1, now=HOUR + 20)
        meter.add_eviction(3 * HOUR)
        meter.add_wait(created=10 * HOUR - 1, now=10 * HOUR + 59)

        outcome = meter.outcome(meter.end)
        self.assertEqual((outcome.evictions, outcome.longest_wait, outcome.lowest_ready_share), (1, 60, 1))


class ReadyShare(unittest.TestCase):
    def test_scaling_a_service_is_no_loss(self):
        meter = meter_with_service(4)
        meter.set_replicas("web", 8)
        meter.add_ready_pods("web", 1, now=3 * HOUR)
        meter.set_replicas("web", 2)
        for _ in range(3):
            meter.add_ready_pods("web", -1, now=4 * HOUR)
        self.assertEqual(meter.outcome(meter.end).lowest_ready_share, 1)

    def test_a_loss_counts_against_the_replicas_that_have_been_ready(self):
        meter = meter_with_service(4)
        meter.set_replicas("web", 8)
        meter.add_ready_pods("web", -1, now=3 * HOUR)
        meter.add_ready_pods("web", 1, now=3 * HOUR + 20)
        self.assertEqual(meter.outcome(meter.end).lowest_ready_share, 0.75)

    def test_a_day_of_jobs_has_no_share(self):
        self.assertIsNone(Meter(0, HOUR).outcome(HOUR).lowest_ready_share)
