import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { BinaryClient } from '../../../src/client/client.ts';
import {
  CairnClient,
  ConflictError,
  DeadlineError,
  InvalidRequestError,
  type Transaction,
} from '../../../src/client/index.ts';
import { NodeNetwork } from '../../../src/platform/network/node-network.ts';
import { ManualClock, startServer } from '../../server/api/binary/harness.ts';
import type { MemoryService } from '../../database/service/memory-service.ts';

async function clientOf(t: TestContext): Promise<{ client: CairnClient; service: MemoryService }> {
  const { server, service } = await startServer(t);
  const client = new CairnClient({ endpoints: [`127.0.0.1:${server.port}`], backoffMs: 1 });
  t.after(() => client.close());
  return { client, service };
}

async function valuesOf(client: CairnClient, ...keys: string[]): Promise<unknown[]> {
  return (await client.getMany(keys)).map((entry) => entry?.value);
}

async function rejection(promise: Promise<unknown>): Promise<unknown> {
  return promise.then(
    () => assert.fail('expected a rejection'),
    (error: unknown) => error,
  );
}

async function increment(tx: Transaction, key: string): Promise<number> {
  const before = await tx.get<number>(key);
  tx.put(key, (before?.value ?? 0) + 1);
  return before?.value ?? 0;
}

test('what a transaction writes has one revision, and what its function returns is returned', async (t) => {
  const { client } = await clientOf(t);
  await client.batch([
    { put: 'ann', value: 100 },
    { put: 'bob', value: 5 },
    { put: 'old', value: 1 },
  ]);
  const left = await client.transaction(async (tx) => {
    const [ann, bob] = await tx.getMany<number>(['ann', 'bob']);
    tx.put('ann', ann!.value - 30);
    tx.put('bob', bob!.value + 30, { ttlSeconds: 60 });
    tx.delete('old');
    return ann!.value - 30;
  });
  assert.equal(left, 70);
  const [ann, bob, old] = await client.getMany(['ann', 'bob', 'old']);
  assert.deepEqual([ann!.value, bob!.value, old], [70, 35, null]);
  assert.equal(ann!.revision, bob!.revision);
  assert.ok(bob!.expiresAt instanceof Date);
});

test('reads see what the transaction has written itself, as it was when they were called', async (t) => {
  const { client } = await clientOf(t);
  await client.put('a', 'stored');
  await client.transaction(async (tx) => {
    const stored = tx.get('a');
    tx.put('a', { n: 1, left: undefined });
    const own = tx.get('a');
    tx.delete('a');
    assert.deepEqual([(await stored)?.value, await own], ['stored', { value: { n: 1 }, revision: 0 }]);
    assert.deepEqual(await tx.getMany(['a', 'b', 'a']), [null, null, null]);
    tx.put('a', 'last');
  });
  assert.deepEqual(await valuesOf(client, 'a'), ['last']);
});

test('all reads show the instant of the first one, and a transaction without writes never runs again', async (t) => {
  const { client } = await clientOf(t);
  const both = (value: number): Promise<unknown> =>
    client.batch([
      { put: 'a', value },
      { put: 'b', value },
    ]);
  const keys = async (tx: Transaction): Promise<unknown[]> => {
    const found: unknown[] = [];
    for await (const { key, value } of tx.range()) found.push(key, value);
    return found;
  };
  await both(1);
  let runs = 0;
  const seen = await client.transaction(async (tx) => {
    runs++;
    const [a, none] = await Promise.all([tx.get('a'), tx.get('none')]);
    await both(2);
    await client.put('none', 2);
    return [a?.value, none, (await tx.get('b'))?.value, ...(await keys(tx))];
  });
  assert.deepEqual([seen, runs], [[1, null, 1, 'a', 1, 'b', 1], 1]);
  const ofRange = await client.transaction(async (tx) => {
    for await (const _ of tx.range({ prefix: 'z' })) assert.fail('nothing begins with z');
    await both(3);
    return (await tx.get('a'))?.value;
  });
  assert.equal(ofRange, 2);
});

test('a transaction that only reads runs a second time when its first read has changed before the second, and never a third', async (t) => {
  const { client } = await clientOf(t);
  await client.put('a', 0);
  let runs = 0;
  const seen = await client.transaction(async (tx) => {
    const first = await tx.get('a');
    await client.put('a', ++runs);
    await tx.get('b');
    return first?.value;
  });
  assert.deepEqual([seen, runs], [1, 2]);
});

test('the function runs again when something that it has read has changed, also from absent', async (t) => {
  const { client } = await clientOf(t);
  for (const key of ['absent', 'present']) {
    if (key === 'present') await client.put(key, 10);
    let runs = 0;
    await client.transaction(async (tx) => {
      const before = await increment(tx, key);
      if (++runs === 1) await client.put(key, before + 100);
    });
    assert.deepEqual([runs, ...(await valuesOf(client, key))], [2, key === 'absent' ? 101 : 111]);
  }
});

test('a key that is written without being read does not conflict', async (t) => {
  const { client } = await clientOf(t);
  let runs = 0;
  await client.transaction(async (tx) => {
    runs++;
    tx.put('a', 'mine');
    await client.put('a', 'other');
  });
  assert.deepEqual([runs, ...(await valuesOf(client, 'a'))], [1, 'mine']);
});

test('transactions that meet on one key all take effect, one after the other, with few runs', async (t) => {
  const { client, service } = await clientOf(t);
  const commits = t.mock.method(service, 'write');
  let runs = 0;
  const visit = (tx: Transaction): Promise<number> => {
    runs++;
    return increment(tx, 'n');
  };
  const before = await Promise.all(Array.from({ length: 200 }, () => client.transaction(visit)));
  assert.deepEqual(
    before.sort((a, b) => a - b),
    Array.from({ length: 200 }, (_, i) => i),
  );
  assert.deepEqual(await valuesOf(client, 'n'), [200]);
  assert.ok(runs < 600, `${runs} runs`);
  assert.ok(commits.mock.callCount() < 300, `${commits.mock.callCount()} commits`);
});

test('loops of several clients that move money between few accounts all succeed', async (t) => {
  const { server } = await startServer(t);
  const clients = [1, 2, 3].map(() => new CairnClient({ endpoints: [`127.0.0.1:${server.port}`] }));
  t.after(() => Promise.all(clients.map((client) => client.close())));
  const accounts = ['a', 'b', 'c', 'd', 'e'];
  const loop = async (client: CairnClient, number: number): Promise<void> => {
    for (let i = number; i < number + 10; i++) {
      const [from, to] = [accounts[i % 5]!, accounts[(i + 1 + (number % 4)) % 5]!];
      await client.transaction(async (tx) => {
        await increment(tx, to);
        tx.put(from, ((await tx.get<number>(from))?.value ?? 0) - 1);
      });
    }
  };
  await Promise.all(clients.flatMap((client) => Array.from({ length: 8 }, (_, number) => loop(client, number))));
  assert.deepEqual(await valuesOf(clients[0]!, ...accounts), [0, 0, 0, 0, 0]);
});

/** Starts a transaction on the key that meets one conflict, and calls `inTurn` in its second run. */
function afterConflict(
  client: CairnClient,
  key: string,
  inTurn: () => Promise<unknown>,
  options: { signal?: AbortSignal } = {},
): Promise<void> {
  let runs = 0;
  return client.transaction(async (tx) => {
    await increment(tx, key);
    if (++runs === 1) await client.put(key, 0);
    else if (runs === 2) await inTurn();
  }, options);
}

test('a function that never ends loses its turn, and holds up no transaction on other keys', async (t) => {
  const { client } = await clientOf(t);
  const stop = new AbortController();
  const order: string[] = [];
  let hanging!: Promise<void>;
  await new Promise<void>((hangs) => {
    hanging = afterConflict(client, 'n', () => new Promise(() => hangs()), { signal: stop.signal });
  });
  await Promise.all(
    ['n', 'other'].map((key) => client.transaction((tx) => increment(tx, key)).then(() => order.push(key))),
  );
  assert.deepEqual(order, ['other', 'n']);
  stop.abort(new Error('enough'));
  await assert.rejects(hanging, /enough/);
});

test('a transaction inside of one that has the turn on its key takes effect', async (t) => {
  const { client } = await clientOf(t);
  await afterConflict(client, 'n', () => client.transaction((tx) => increment(tx, 'n')));
  assert.deepEqual(await valuesOf(client, 'n'), [2]);
});

test('without maxAttempts, conflicts end a transaction at its deadline, with a ConflictError', async (t) => {
  const { client } = await clientOf(t);
  let runs = 0;
  const spoiled = async (tx: Transaction): Promise<void> => {
    await increment(tx, 'a');
    await client.put('a', ++runs);
  };
  const error = await rejection(client.transaction(spoiled, { deadlineMs: 1500 }));
  assert.ok(error instanceof ConflictError, String(error));
  assert.ok(runs > 10, `${runs} runs`);
});

test('after the last attempt a ConflictError says how often it was tried', async (t) => {
  const { client } = await clientOf(t);
  let runs = 0;
  const transaction = client.transaction(
    async (tx) => {
      await increment(tx, 'a');
      await client.put('a', ++runs * 100);
    },
    { maxAttempts: 3 },
  );
  const error = await rejection(transaction);
  assert.ok(error instanceof ConflictError);
  assert.match(error.message, /tried 3 times/);
  assert.deepEqual([error.outcome, error.extra['attempts'], runs], ['refused', 3, 3]);
  assert.deepEqual(await valuesOf(client, 'a'), [300]);
});

test('a deadline that passes after a conflict is a DeadlineError, and the conflict is told', async (t) => {
  const { server } = await startServer(t);
  const endpoints = [`127.0.0.1:${server.port}`];
  const clock = new ManualClock();
  const random = { uint32: () => 0, fill: () => undefined };
  const client = new BinaryClient({ endpoints }, { network: new NodeNetwork(), clock, random });
  const other = new CairnClient({ endpoints });
  t.after(() => Promise.all([client.close(), other.close()]));
  const failed: { error: unknown } = { error: null };
  let runs = 0;
  const transaction = client.transaction(async (tx) => {
    await increment(tx, 'a');
    await other.put('a', 100);
    if (++runs === 2) clock.advance(60_000);
  });
  transaction.catch((error: unknown) => (failed.error = error));
  while (failed.error === null) {
    await new Promise((resolve) => setImmediate(resolve));
    // Ends the pause, which has no length here.
    clock.advance(0.001);
  }
  assert.ok(failed.error instanceof DeadlineError);
  assert.match(failed.error.message, /one earlier attempt conflicted with other writes/);
});

test('an error of the function reaches the caller as it is, and nothing is written', async (t) => {
  const { client } = await clientOf(t);
  const error = new Error('not enough money');
  let runs = 0;
  const failing = async (tx: Transaction): Promise<void> => {
    runs++;
    await increment(tx, 'a');
    throw error;
  };
  assert.equal(await rejection(client.transaction(failing)), error);
  const throwing = (tx: Transaction): void => {
    tx.put('a', 1);
    throw error;
  };
  assert.equal(await rejection(client.transaction(throwing)), error);
  const wrong = await rejection(client.transaction((tx) => tx.put('a', undefined)));
  assert.match(String(wrong), /^TypeError: value: expected a JSON-serializable value, found undefined/);
  const refused = await rejection(client.transaction((tx) => [tx.put('a', 1), tx.delete('')]));
  assert.match(String(refused), /^InvalidRequestError: the key "": expected a key of 1 to 4096 bytes, found 0/);
  assert.deepEqual([runs, await client.get('a')], [1, null]);
});

test('Rule timeout-means-unknown: a commit whose outcome is unknown is reported, and the function does not run again', async (t) => {
  const { client, service } = await clientOf(t);
  service.writeError = new CairnError('deadline_exceeded', 'no answer');
  let runs = 0;
  const error = await rejection(
    client.transaction(
      (tx) => {
        runs++;
        return increment(tx, 'a');
      },
      { deadlineMs: 500 },
    ),
  );
  assert.ok(error instanceof DeadlineError);
  assert.deepEqual([error.outcome, runs], ['unknown', 1]);
});

test('the function runs again when the history at its instant has gone, also when it hides the error', async (t) => {
  const { client, service } = await clientOf(t);
  await client.put('a', 1);
  for (const hide of [false, true]) {
    let runs = 0;
    await client.transaction(async (tx) => {
      // The second read chooses the instant of all later ones.
      await tx.get('a');
      await tx.get('c');
      if (++runs === 1) service.historyFloor = (await client.put('b', runs)).revision;
      await tx.get('b').catch((error: unknown) => (hide ? undefined : Promise.reject(error)));
      tx.put('runs', runs);
    });
    assert.deepEqual(await valuesOf(client, 'runs'), [2]);
  }
});

test('a node whose clock is behind the instant is asked again', async (t) => {
  const { client, service } = await clientOf(t);
  await client.put('b', 1);
  const multiGet = service.multiGet.bind(service);
  const asked: number[] = [];
  service.multiGet = (keys, options) => {
    asked.push(options.at);
    if (asked.length !== 3) return multiGet(keys, options);
    const extra = { currentRevision: options.at - 1 };
    return Promise.reject(new CairnError('invalid_request', `revision ${options.at} is in the future`, { extra }));
  };
  const value = await client.transaction(async (tx) => {
    await tx.get('a');
    await tx.get('c');
    return (await tx.get('b'))?.value;
  });
  assert.deepEqual([value, asked.slice(0, 2), asked.length], [1, [0, 0], 4]);
  assert.ok(asked[2]! > 0 && asked[2] === asked[3]);
});

test('when the first read fails, the next one chooses the instant', async (t) => {
  const { client } = await clientOf(t);
  await client.put('a', 1);
  const [refused, found] = await client.transaction((tx) => Promise.all([rejection(tx.get('')), tx.get('a')]));
  assert.ok(refused instanceof InvalidRequestError);
  assert.equal(found?.value, 1);
});

test('a read that is not awaited is an error, and nothing is written', async (t) => {
  const { client } = await clientOf(t);
  const forgetful = (tx: Transaction): void => {
    tx.put('a', 1);
    void tx.get('b');
  };
  await assert.rejects(client.transaction(forgetful), { name: 'TypeError', message: /await every read/ });
  assert.equal(await client.get('a'), null);
});

test('after its end a transaction can not be used', async (t) => {
  const { client } = await clientOf(t);
  const { tx } = await client.transaction((used) => ({ tx: used }));
  const expected = { name: 'TypeError', message: /the transaction has ended/ };
  assert.throws(() => tx.put('a', 1), expected);
  assert.throws(() => tx.delete('a'), expected);
  assert.throws(() => tx.range(), expected);
  await assert.rejects(tx.get('a'), expected);
  await assert.rejects(tx.getMany(['a']), expected);
});

test('a key is the same as text and as bytes, and bytes may change after the call that took them', async (t) => {
  const { client } = await clientOf(t);
  const key = Buffer.from('a');
  const value = Uint8Array.of(1, 2);
  await client.transaction(async (tx) => {
    tx.put(key, value);
    key[0] = 0x7a;
    value[0] = 9;
    const own = await tx.get<Uint8Array>('a');
    own!.value[1] = 9;
  });
  assert.deepEqual((await client.get('a'))?.value, Uint8Array.of(1, 2));
  assert.equal(await client.get('z'), null);
});

test('an abort and the deadline end a transaction whose function still runs, and it writes nothing', async (t) => {
  const { client } = await clientOf(t);
  const reason = new Error('enough');
  const controller = new AbortController();
  let late: Transaction | null = null;
  const hanging = (tx: Transaction): Promise<never> => {
    late = tx;
    tx.put('a', 1);
    controller.abort(reason);
    return new Promise(() => undefined);
  };
  assert.equal(await rejection(client.transaction(hanging, { signal: controller.signal })), reason);
  assert.throws(() => late!.put('a', 1), /the transaction has ended/);
  let runs = 0;
  const signal = AbortSignal.abort(reason);
  assert.equal(await rejection(client.transaction(() => runs++, { signal })), reason);
  const error = await rejection(client.transaction(hanging, { deadlineMs: 5 }));
  assert.ok(error instanceof DeadlineError);
  assert.deepEqual([error.outcome, runs, await client.get('a')], ['not_executed', 0, null]);
});
