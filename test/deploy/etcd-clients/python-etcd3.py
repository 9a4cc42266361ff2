"""Uses the etcd port at HOST PORT through the package etcd3. python-etcd3.test.ts runs this file."""

import sys
import unittest

import etcd3

client = etcd3.client(host=sys.argv[1], port=sys.argv[2], grpc_options=[("grpc.enable_http_proxy", 0)])


class Etcd3Test(unittest.TestCase):
    def test_keys(self):
        client.put("data/a", "1")
        client.put("data/b", b"\xff")
        found = client.get_prefix("data/", sort_order="descend")
        self.assertEqual([value for value, _ in found], [b"\xff", b"1"])
        self.assertEqual(client.delete_prefix("data/").deleted, 2)

    def test_transactions(self):
        self.assertEqual([client.put_if_not_exists("txn", "old") for _ in range(2)], [True, False])
        self.assertEqual([client.replace("txn", "old", "new") for _ in range(2)], [True, False])
        value, metadata = client.get("txn")
        self.assertEqual((value, metadata.version), (b"new", 2))

    def test_watch_of_a_leased_key(self):
        events, cancel = client.watch("leased")
        lease = client.lease(600)
        client.put("leased", "1", lease=lease)
        self.assertEqual(lease.refresh()[0].TTL, 600)
        self.assertEqual(list(lease.keys), [b"leased"])
        lease.revoke()
        self.assertEqual(next(events).value, b"1")
        self.assertIsInstance(next(events), etcd3.events.DeleteEvent)
        cancel()

    def test_lock(self):
        with client.lock("job", ttl=600) as lock:
            self.assertTrue(lock.is_acquired())
            self.assertFalse(client.lock("job").acquire(timeout=0))
        self.assertTrue(client.lock("job").acquire(timeout=0))

    def test_maintenance(self):
        self.assertEqual(client.status().leader.name, "n1")
        self.assertEqual(list(client.list_alarms()), [])
        client.defragment()


unittest.main(argv=sys.argv[:1])
