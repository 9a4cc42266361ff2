# A small client of the binary protocol. docs/guides/own-client.md explains how to run it.
import socket
import struct

import xxhash
from client_pb2 import Request, Response


class Connection:
    def __init__(self, host, port, token="", tls=None):
        self.token, self.tls, self.last_id = token, tls, 0
        self.socket = socket.create_connection((host, port), timeout=15)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        self.input = self.socket.makefile("rb")
        self.call(hello={"magic": 0x4E524943, "version_major": 1, "token": token})

    def send(self, **body):
        self.last_id = self.last_id % 0xFFFFFFFF + 1
        request = Request(id=self.last_id, **body).SerializeToString()
        self.socket.sendall(struct.pack("<I", len(request)) + request)
        return self.last_id

    def read(self, length):
        data = self.input.read(length)
        if len(data) < length:
            raise ConnectionError("the node closed the connection")
        return data

    def receive(self, request_id):
        while True:
            (length,) = struct.unpack("<I", self.read(4))
            response = Response.FromString(self.read(length))
            if response.id not in (request_id, 0):  # 0 is an error of the whole connection
                continue
            if response.HasField("error"):
                raise RuntimeError(response.error.code, response.error.message)
            return getattr(response, response.WhichOneof("body"))

    def call(self, **body):
        return self.receive(self.send(**body))

    def range(self, **fields):
        range_id = self.send(range={**fields, "credits": 1})
        try:
            while True:
                page = self.receive(range_id)
                yield from page.items
                if page.done:
                    return
                self.send(range_more={"range_id": range_id, "credits": 1})
        except GeneratorExit:  # the caller has left its loop
            self.send(range_stop={"range_id": range_id})
            raise


def partition_of(key, count):
    tag, closed, _ = key.partition(b"{")[2].partition(b"}")
    return (xxhash.xxh32_intdigest(tag if tag and closed else key) * count) >> 32


def leader_of(key, seed):
    cluster = seed.call(cluster_map={})
    position = cluster.leaders[partition_of(key, len(cluster.leaders))]
    node = cluster.nodes[position - 1] if position else None
    return Connection(node.host, node.port, seed.token, seed.tls) if node and node.port else seed


leader = leader_of(b"user:1", Connection("localhost", 9090))
leader.call(put={"key": b"user:1", "value": b'{"name":"Ann"}'})
print(leader.call(get={"key": b"user:1"}).value.decode())
print(sum(1 for item in leader.range(start_key=b"user:", end_key=b"user;")))
