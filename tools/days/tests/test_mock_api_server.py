"""The mock API server of `make bench-node-pools` answers as Kubernetes' API concepts describe."""

import http.client
import json
import unittest
from unittest import mock

from node_pools.mock.server import ApiServer
from node_pools.mock.store import Key, Store
from node_pools.mock.writes import APPLY_PATCH, MERGE_PATCH
from node_pools.resources import BUDGETS, CONFIG_MAPS, NODE_CLAIMS, NODE_POOLS, PODS

CLAIMS = NODE_CLAIMS.path()
POD = f"{PODS.path('shop')}/web"


def names(manifests):
    return [manifest["metadata"]["name"] for manifest in manifests]


def next_event(watch):
    event = json.loads(watch.readline())
    return f"{event['type']} {event['object']['metadata']['name']}"


class MockApiServer(unittest.TestCase):
    def setUp(self):
        self.store = Store()
        self.server = ApiServer(self.store)
        self.addCleanup(self.server.close)

    def put(self, resource, name, **metadata):
        with self.store.lock:
            return self.store.put(resource, {"metadata": {"name": name, **metadata}})

    def send(self, method, path, body=None, content_type="application/json"):
        connection = http.client.HTTPConnection("127.0.0.1", self.server.server_port, timeout=60)
        self.addCleanup(connection.close)
        connection.request(method, path, json.dumps(body) if body else None, {"Content-Type": content_type})
        return connection.getresponse()

    def test_all_pages_show_the_state_of_the_first(self):
        for name in "cab":
            self.put(NODE_CLAIMS, name)
        first = json.load(self.send("GET", f"{CLAIMS}?limit=2"))
        self.send("DELETE", f"{CLAIMS}/c")
        self.put(NODE_CLAIMS, "d")
        second = json.load(self.send("GET", f"{CLAIMS}?limit=2&continue={first['metadata']['continue']}"))

        self.assertEqual([names(first["items"]), names(second["items"])], [["a", "b"], ["c"]])
        self.assertEqual(second["metadata"], {"resourceVersion": first["metadata"]["resourceVersion"]})

    def test_a_list_applies_its_selectors(self):
        self.put(NODE_CLAIMS, "a", labels={"site": "x"})
        self.put(NODE_CLAIMS, "b", labels={"site": "y"})
        self.put(NODE_CLAIMS, "c")
        expected = {
            "labelSelector=site%3Dx": ["a"],
            "labelSelector=site!%3Dx": ["b", "c"],
            "labelSelector=!site": ["c"],
            "labelSelector=site+in+(x,y),site!%3Dy": ["a"],
            "fieldSelector=metadata.name%3Db": ["b"],
        }
        for query, selected in expected.items():
            self.assertEqual(names(json.load(self.send("GET", f"{CLAIMS}?{query}"))["items"]), selected, query)

    def test_a_watch_continues_where_a_list_has_ended(self):
        for resource in (NODE_CLAIMS, NODE_POOLS, CONFIG_MAPS):
            self.put(resource, "listed")
            version = json.load(self.send("GET", resource.path()))["metadata"]["resourceVersion"]
            self.put(resource, "missed")
            watch = self.send("GET", f"{resource.path()}?watch=true&resourceVersion={version}")
            self.assertEqual(next_event(watch), "ADDED missed")

            self.put(resource, "listed", labels={"new": "label"})
            self.assertEqual(next_event(watch), "MODIFIED listed")

    def test_an_object_that_leaves_a_selector_is_deleted_for_the_watch(self):
        self.put(NODE_CLAIMS, "a", labels={"site": "x"})
        watch = self.send("GET", f"{CLAIMS}?watch=true&labelSelector=site%3Dx")
        self.assertEqual(next_event(watch), "ADDED a")

        self.put(NODE_CLAIMS, "other")
        self.put(NODE_CLAIMS, "a")
        self.assertEqual(next_event(watch), "DELETED a")

    def test_a_quiet_watch_gets_a_bookmark_with_the_newest_version_before_it_ends(self):
        self.put(NODE_POOLS, "a")
        self.put(NODE_POOLS, "b")
        watch = self.send("GET", f"{CLAIMS}?watch=true&resourceVersion=1&allowWatchBookmarks=true&timeoutSeconds=1")
        [event] = map(json.loads, watch.readlines())
        self.assertEqual((event["type"], event["object"]["metadata"]), ("BOOKMARK", {"resourceVersion": "2"}))

    def test_a_watch_from_a_forgotten_version_has_expired(self):
        with mock.patch("node_pools.mock.store.HISTORY_S", 0):
            for name in "abc":
                self.put(NODE_CLAIMS, name)
        [event] = map(json.loads, self.send("GET", f"{CLAIMS}?watch=true&resourceVersion=1").readlines())
        self.assertEqual((event["type"], event["object"]["code"]), ("ERROR", 410))

    def test_stale_and_repeated_writes_conflict(self):
        stale = self.put(NODE_CLAIMS, "a")
        self.put(NODE_CLAIMS, "a", labels={"new": "label"})
        self.assertEqual(self.send("PUT", f"{CLAIMS}/a", stale).status, 409)
        self.assertEqual(self.send("DELETE", f"{CLAIMS}/a", {"preconditions": {"uid": "other"}}).status, 409)
        self.assertEqual(self.send("POST", CLAIMS, {"metadata": {"name": "a"}}).status, 409)

    def test_a_dry_run_and_a_patch_without_effect_store_nothing(self):
        self.put(PODS, "web", namespace="shop", labels={"app": "web"})
        self.send("PATCH", f"{POD}?dryRun=All", {"metadata": {"labels": {"app": "db"}}}, MERGE_PATCH)
        self.send("PATCH", POD, {"metadata": {"labels": {"app": "web"}}}, MERGE_PATCH)
        self.assertEqual(self.store.version, 1)

    def test_apply_removes_only_what_the_same_manager_has_applied(self):
        self.put(PODS, "web", namespace="shop", annotations={"theirs": "1"})
        path = f"{POD}?fieldManager=ostler"
        self.send("PATCH", path, {"metadata": {"name": "web", "annotations": {"cost": "5"}}}, APPLY_PATCH)
        pod = json.load(self.send("PATCH", path, {"metadata": {"name": "web"}}, APPLY_PATCH))
        self.assertEqual(pod["metadata"]["annotations"], {"theirs": "1"})

    def test_a_finalizer_keeps_a_deleted_object(self):
        self.put(NODE_CLAIMS, "a", finalizers=["karpenter.sh/termination"])
        self.send("DELETE", f"{CLAIMS}/a")
        self.assertIn("deletionTimestamp", json.load(self.send("GET", f"{CLAIMS}/a"))["metadata"])

    def test_evictions_use_up_a_budget(self):
        self.put(BUDGETS, "web", namespace="shop")
        self.store.patch(BUDGETS, Key("shop", "web"), {"status": {"disruptionsAllowed": 1}})
        for expected in (201, 429):
            self.put(PODS, "web", namespace="shop", labels={"app": "web"})
            self.assertEqual(self.send("POST", f"{POD}/eviction", {"metadata": {"name": "web"}}).status, expected)

    def test_the_bytes_of_bodies_count_for_their_resource(self):
        body = {"metadata": {"name": "a"}}
        answer = self.send("POST", CLAIMS, body).read()
        event = self.send("GET", f"{CLAIMS}?watch=true").readline()

        traffic = self.server.traffic()
        self.assertEqual(traffic.requests, {"nodeclaims": 2})
        self.assertEqual(traffic.written, {"nodeclaims": len(json.dumps(body))})
        self.assertEqual(traffic.read, {"nodeclaims": len(answer) + len(event)})
