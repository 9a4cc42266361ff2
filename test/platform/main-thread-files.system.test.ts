import assert from 'node:assert/strict';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { devNull } from 'node:os';
import { test, type TestContext } from 'node:test';
import type { Worker } from 'node:worker_threads';
import { CairnClient } from '../../src/client/index.ts';
import { afterwards, SMALL, temporaryDirectory, until } from '../integration/data-directory.ts';
import { startInProcess } from '../integration/node-in-process.ts';
import { bytes, RawClient } from '../server/api/binary/harness.ts';

const skip = !fs.existsSync('/proc/self/net/tcp') && 'this system does not list its sockets';

/** Returns the synchronous calls from now on that name a file, or that sync one. Sockets have only descriptors. */
function watchSyncCalls(t: TestContext): Set<string> {
  const calls = new Set<string>();
  const functions = fs as unknown as Record<string, (...given: unknown[]) => unknown>;
  for (const name of Object.keys(fs).filter((each) => each.endsWith('Sync'))) {
    const original = functions[name]!;
    const spy = (...given: unknown[]): unknown => {
      const [target] = given;
      const isOfFile = typeof target === 'number' ? name.includes('sync') : target !== devNull;
      if (isOfFile) calls.add(`${name} ${String(target)}`);
      return original(...given);
    };
    functions[name] = Object.assign(spy, original);
    t.after(() => (functions[name] = original));
  }
  syncBuiltinESMExports();
  t.after(syncBuiltinESMExports);
  return calls;
}

test(
  'the main thread makes no synchronous file call while it serves clients and judges a stalled one',
  { skip },
  async (t) => {
    const node = await startInProcess(temporaryDirectory(t), SMALL);
    afterwards(t, () => node.stop());
    const client = new CairnClient({ endpoints: [`127.0.0.1:${node.clientPort}`] });
    afterwards(t, () => client.close());
    const get = async (port: number, path: string) => (await fetch(`http://127.0.0.1:${port}${path}`)).text();
    await client.put('large', 'x'.repeat(900_000));
    await get(node.managementPort, '/livez');
    const calls = watchSyncCalls(t);

    for (let i = 0; i < 20; i++) await client.put(`key ${i}`, 'x'.repeat(500_000));
    await node.current.engine.compact();
    await get(node.httpPort, '/api/v1/kv/range?prefix=key&limit=3');
    await client.count({ prefix: 'key' });
    for (const path of ['/metrics', '/readyz', '/api/v1/cluster/status']) await get(node.managementPort, path);

    const { memory } = node.current;
    const stalled = await RawClient.open(t, node.clientPort);
    stalled.socket.pause();
    stalled.send(...Array.from({ length: 50 }, (_, i) => ({ id: 2 + i, get: { key: bytes('large') } })));
    let samples = 0;
    const countSamples = (thread: Worker): void =>
      void thread.on('message', (sent) => (samples += Number(sent instanceof Map)));
    process.on('worker', countSamples);
    t.after(() => process.off('worker', countSamples));
    // Send queues are sampled while memory is scarce.
    const shares = [memory.share('response'), memory.share('response')];
    await until('the node has sampled the send queues', () => {
      for (const share of shares) share.resize(memory.maxBytes);
      return samples > 0;
    });
    for (const share of shares) share.release();
    stalled.socket.destroy();
    assert.deepEqual([...calls], []);
  },
);
