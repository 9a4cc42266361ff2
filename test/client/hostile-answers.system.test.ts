import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import net from 'node:net';
import { test, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Prng } from '../../sim/prng.ts';
import { PROTOCOL_MAGIC, encodeResponseFrame, type ResponseFields } from '../../src/encoding/codec/client-protocol.ts';

const ORDINARY_CALLS = fileURLToPath(new URL('./ordinary-calls.ts', import.meta.url));
const HELLO: ResponseFields = {
  id: 1,
  hello: { magic: PROTOCOL_MAGIC, versionMajor: 1, versionMinor: 3, nodeId: 'n1', clusterId: 'c' },
};

/** An answer that is well-formed and makes no sense. */
function wrongAnswer(prng: Prng, id: number): ResponseFields {
  const number = prng.pick([0, 1, 4096, 2 ** 32 - 1, Number.MAX_SAFE_INTEGER]);
  const value = prng.pick([Buffer.from('{"half'), Buffer.from([0xff]), new Uint8Array(0), Buffer.from('1')]);
  const contentType = prng.pick(['', 'application/json', 'x']);
  const version = { value, revision: number, expiresAtMs: number, contentType, stalenessMs: 7 };
  return prng.pick<ResponseFields>([
    { id },
    { id, get: version },
    { id, put: { revision: number } },
    { id, delete: {} },
    { id, batch: { results: [{ error: {} }, {}, { revision: number }] } },
    { id, multiGet: { versions: [version] } },
    { id, txn: { succeeded: prng.chance(0.5), revision: number, results: [{ found: version }] } },
    { id, rangePage: { items: [{ ...version, key: value }, {}], revision: number, done: prng.chance(0.5) } },
    { id, versions: { versions: [{ ...version, expired: true }, {}, { deleted: true }], done: prng.chance(0.5) } },
    { id, watch: { events: [{ ...version, kind: prng.below(4), key: value }, {}], revision: number } },
    { id, watch: { revision: number, stalled: [5] } },
    { id, ping: {} },
    { id, error: { code: prng.pick(['', 'overloaded', 'not_leader', 'internal', 'new_code']), message: 'no' } },
    { id: 0, error: { code: prng.pick(['shutting_down', 'too_large']), extra: [{ name: 'drained', flag: true }] } },
    {
      id,
      clusterMap: {
        nodes: [{ nodeId: 'n1', host: prng.pick(['', '127.0.0.1', 'not a host']), port: prng.pick([0, 1, 70_000]) }],
        leaders: [0, 1, 2, 2 ** 32 - 1],
      },
    },
  ]);
}

function answer(prng: Prng, socket: net.Socket): void {
  if (socket.destroyed) return;
  const frame = Buffer.from(encodeResponseFrame(wrongAnswer(prng, 1 + prng.below(30))));
  switch (prng.below(8)) {
    case 0:
      socket.end(frame.subarray(0, prng.below(frame.length)));
      return;
    case 1:
      socket.destroy();
      return;
    case 2:
      frame[prng.below(frame.length)] = prng.below(256);
      socket.write(frame);
      return;
    case 3:
      return;
    default:
      socket.write(frame);
  }
}

async function wrongNode(t: TestContext, prng: Prng): Promise<number> {
  const sockets = new Set<net.Socket>();
  const server = net.createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined);
    socket.once('data', () => {
      if (prng.chance(0.9)) socket.write(encodeResponseFrame(HELLO));
      else answer(prng, socket);
      for (let i = 0; i < 10; i++) answer(prng, socket);
      socket.on('data', () => answer(prng, socket));
    });
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.after(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return (server.address() as net.AddressInfo).port;
}

test('whatever a node answers, each call settles and nothing else happens to the process', async (t) => {
  for (let seed = 1; seed <= 2; seed++) {
    const port = await wrongNode(t, new Prng(seed));
    const { stdout, stderr } = await promisify(execFile)(process.execPath, [ORDINARY_CALLS, String(port)], {
      timeout: 120_000,
    });
    assert.deepEqual([stdout, stderr], ['300', ''], `seed ${seed}`);
  }
});
