import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { BinaryClient } from '../../src/client/client.ts';
import type { Transaction } from '../../src/client/transactions/transaction.ts';
import { begin, everyCall, METHODS, resultOf } from './every-call.ts';
import { errorResponse, jsonResponse, ScriptedCluster } from './scripted-cluster.ts';

type Change = (argument: unknown) => void;

/** Changes everything that can be reached from an argument. */
function scramble(argument: unknown): void {
  if (typeof argument !== 'object' || argument === null) return;
  if (argument instanceof Date) argument.setTime(1e12);
  else if (argument instanceof ArrayBuffer) new Uint8Array(argument).fill(0x7a);
  else if (ArrayBuffer.isView(argument))
    new Uint8Array(argument.buffer, argument.byteOffset, argument.byteLength).fill(0x7a);
  else {
    const members = argument as Record<string, unknown>;
    for (const [name, member] of Object.entries(members)) {
      scramble(member);
      members[name] = typeof member === 'boolean' ? !member : typeof member === 'number' ? 1 : 'changed';
    }
    members['signal'] = AbortSignal.abort();
  }
}

/** Returns the result and the requests of a call. The first attempt of each request is rejected. */
async function observe(isConnected: boolean, call: (client: BinaryClient) => unknown): Promise<unknown> {
  const cluster = new ScriptedCluster();
  cluster.leaders = [1, 2, 3, 1];
  if (isConnected) await cluster.warmUp();
  const seen = new Set<string>();
  cluster.respond = (request) => {
    const isFirst = seen.size < seen.add(JSON.stringify(request, (name, value) => (name === 'id' ? 0 : value))).size;
    if (isFirst) return errorResponse('overloaded');
    return request.indexes && cluster.requests.length < 3 ? jsonResponse({ state: 'building' }) : undefined;
  };
  const result = await cluster.scheduler.run(resultOf(call(cluster.client)));
  return { result: JSON.stringify(result), requests: cluster.requests.map((request) => JSON.stringify(request)) };
}

async function assertChangesNothing(call: (client: BinaryClient, change: Change) => unknown): Promise<void> {
  for (const isConnected of [false, true]) {
    const expected = await observe(isConnected, (client) => call(client, () => undefined));
    assert.deepEqual(await observe(isConnected, (client) => call(client, scramble)), expected);
  }
}

for (const method of METHODS) {
  test(`changing the arguments after a call of ${method} changes nothing, in the queue or in a retry`, () =>
    assertChangesNothing((client, change) => {
      const parameters = everyCall({ deadlineMs: 10_000 })[method];
      const begun = begin(client, method, parameters);
      for (const parameter of parameters) change(parameter);
      return begun;
    }));
}

test("changing the arguments or results of a transaction's calls changes nothing", () =>
  assertChangesNothing((client, change) =>
    client.transaction(async (tx) => {
      const call = <Name extends keyof Transaction>(name: Name, ...parameters: Parameters<Transaction[Name]>) => {
        const begun = (tx[name] as (...all: unknown[]) => unknown)(...parameters);
        for (const parameter of parameters) change(parameter);
        return begun;
      };
      call('put', Buffer.from('b'), Buffer.from('1'), { expiresAt: new Date(4e12) });
      call('putRaw', Buffer.from('c'), Buffer.from('1'), { contentType: 'text/plain' });
      call('patch', Buffer.from('d'), Buffer.from('{"n":1}'), { ttlSeconds: 5 });
      call('increment', Buffer.from('e'), { by: 2 });
      call('delete', Buffer.from('f'));
      change(await tx.getRaw('b'));
      const reads = [
        call('get', Buffer.from('g')),
        call('getMany', [Buffer.from('h')]),
        call('range', { prefix: Buffer.from('a'), endKey: Buffer.from('az'), limit: 5 }),
      ];
      return Promise.all(reads.map(resultOf));
    }),
  ));

test('the getters and methods of an options class work after the options were copied', async () => {
  class Options {
    readonly #counts: number[] = [];
    get prefix(): string {
      return 'a';
    }
    onProgress(deleted: number): void {
      this.#counts.push(deleted);
    }
    get counts(): number[] {
      return this.#counts;
    }
  }
  const { client, scheduler } = new ScriptedCluster();
  const options = new Options();
  await scheduler.run(client.deleteRange(options));
  assert.deepEqual(options.counts, [1]);
});

test('a call that returns a generator throws the error of an argument in its loop, not before', async () => {
  const { client } = new ScriptedCluster();
  const wrong = { prefix: 5 } as never;
  const generators = [
    ...(['range', 'rangeRaw', 'rangeKeys', 'list', 'query', 'queryRaw', 'watch', 'watchRaw'] as const).map((method) =>
      begin(client, method, [wrong]),
    ),
    client.versions(wrong),
    client.elect('a', Number.NaN),
    client.leaders('a', wrong),
  ];
  for (const generator of generators) await assert.rejects(resultOf(generator), TypeError);
});
