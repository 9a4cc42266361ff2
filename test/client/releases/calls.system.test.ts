import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { CairnClient, DeadlineError, type ClientOptions } from '../../../src/client/index.js';
import { startServer as startMemoryServer } from '../../server/api/binary/harness.js';
import { afterwards, temporaryDirectory } from '../../integration/data-directory.js';
import { startServer } from '../../integration/server-process.js';
import { CORRECT_CALLS, OLD_CALLS, type OldCall } from './calls-of-0-1-0.js';

const warnings: unknown[] = [];
process.removeAllListeners('warning');
process.on('warning', (warning: Error & { code?: string }) => warnings.push(warning.code ?? warning.name));

async function resultOf(call: OldCall, key: string, options: ClientOptions): Promise<unknown> {
  const client = new CairnClient({ ...options, ...call.options });
  try {
    return await call.run(client, key);
  } finally {
    await client.close();
  }
}

test('the calls of release 0.1.0', async (t) => {
  const server = await startServer(temporaryDirectory(t));
  afterwards(t, () => server.stop('SIGTERM'));
  const endpoints = [`${server.host}:${server.clientPort}`];

  await t.test('are refused by a strict client, without a warning', async () => {
    for (const [i, call] of OLD_CALLS.entries()) {
      const refusal = /^(TypeError|InvalidRequestError): .*(expected .*found|cannot be combined|appears twice)/;
      await assert.rejects(resultOf(call, `strict ${i}:`, { endpoints, strict: true }), refusal, call.name);
    }
    for (const [i, call] of CORRECT_CALLS.entries()) {
      assert.deepEqual(await resultOf(call, `correct ${i}:`, { endpoints, strict: true }), call.result, call.name);
    }
    assert.deepEqual(warnings, []);
  });

  await t.test('have the results that they had, and each kind of mistake has one warning', async () => {
    const expected = new Set<string>();
    for (const [i, call] of OLD_CALLS.entries()) {
      assert.deepEqual(await resultOf(call, `old ${i}:`, { endpoints }), call.result, call.name);
      if (call.warning !== undefined) expected.add(call.warning);
      await setImmediate();
      assert.deepEqual(warnings, [...expected], call.name);
    }
  });
});

test('what would corrupt or overwrite data is refused without `strict` too', async (t) => {
  const { server } = await startMemoryServer(t);
  const client = new CairnClient({ endpoints: [`127.0.0.1:${server.port}`] });
  t.after(() => client.close());
  const untyped = (value: unknown): never => value as never;
  for (const call of [
    () => client.put('a', { n: Number.NaN }),
    () => client.put('a', { bytes: Buffer.of(1), tags: new Map([[1, 2]]) }),
    () => client.put('a', [Float64Array.of(Number.NaN)]),
    () => client.put('a', [new DataView(new ArrayBuffer(1))]),
    () => client.putRaw('a', untyped('text')),
    () => client.put('a', 1, untyped({ ifMatch: 5 })),
    () => client.put('a', 1, untyped({ ifrevision: 5 })),
    () => client.put('a', 1, untyped({ if_absent: true })),
    () => client.delete('a', untyped({ IfRevision: 5 })),
    () => client.put('a', 1, untyped({ ifRevision: null })),
    () => client.put('a', 1, untyped({ ifUnchangedSince: undefined })),
    () => client.put('a', 1, { ttlSeconds: -1 }),
    () => client.put('a', 1, { ttlSeconds: 2 ** 32 }),
    () => client.batch([untyped({ put: 'a', value: 1, ifAbsent: true })]),
    () => client.batch([untyped({ delete: 'a', ifRevision: 0 })]),
    () => client.batch([{ put: 'a', value: 1 }], untyped({ ifAbsent: true })),
    () => client.batch([{ put: 'a', value: 1 }], untyped({ atomic: 'yes' })),
    () => client.batch([{ put: 'a', value: 1 }, { delete: 'a' }], { atomic: true }),
    () => client.range(untyped('a')).next(),
    () => client.deleteRange(untyped({ prefix: '', limit: 1 })),
  ]) {
    await assert.rejects(
      call,
      /^(TypeError|InvalidRequestError): .*(expected .*found|cannot be combined|appears twice)/,
      String(call),
    );
  }
  assert.equal(await client.get('a'), null);
});

test('a deadline that has passed ends the call, and is no wrong argument', async (t) => {
  const { server, service } = await startMemoryServer(t);
  const client = new CairnClient({ endpoints: [`127.0.0.1:${server.port}`] });
  t.after(() => client.close());
  await client.connect();
  t.mock.method(service, 'multiGet', () => new Promise(() => undefined));
  for (const deadlineMs of [0, -20]) await assert.rejects(client.getMany(['a'], { deadlineMs }), DeadlineError);
});
