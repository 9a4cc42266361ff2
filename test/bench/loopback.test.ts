import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { localPort, Loopback } from '../../bench/runner/loopback.ts';

test('claims share no port, also on an address that they share', async () => {
  const first = await Promise.all(Array.from({ length: 50 }, () => localPort(12)));
  const ports = first.flatMap((port) => Array.from({ length: 12 }, (_, i) => port + i));
  assert.equal(new Set(ports).size, 50 * 12);
});

test('a port on which somebody listens for all addresses is passed by', async (t) => {
  const loopback = await Loopback.claim();
  const port = await loopback.port();
  const stranger = createServer().listen(port + 2, '0.0.0.0');
  t.after(() => stranger.close());
  await once(stranger, 'listening');
  assert.equal(await loopback.port(3), port + 4);
});
