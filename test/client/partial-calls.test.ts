import assert from 'node:assert/strict';
import { test } from 'node:test';
import { tryBatch } from '../../src/client/bulk.ts';
import type { BatchError, ClientError } from '../../src/client/errors.ts';
import type { ResponseFields } from '../../src/encoding/codec/client-protocol.ts';
import { errorResponse, jsonResponse, ScriptedCluster } from './scripted-cluster.ts';

const FULL_PAGE = Array.from({ length: 1000 }, (_, i) => ({ key: Buffer.from(`k${1000 + i}`), revision: 5 }));

/** The outcome of a `deleteRange` of endless pages. The requests of each kind get these responses in turn. */
async function outcomeOf(script: Record<string, (ResponseFields | undefined)[]>, closes = false): Promise<string> {
  const cluster = new ScriptedCluster({ maxAttempts: 2 });
  const { client, scheduler } = cluster;
  cluster.respond = ({ body, range }) =>
    script[body!]?.shift() ?? (range ? { rangePage: { revision: 7, done: true, items: FULL_PAGE } } : undefined);
  const deletion = client.deleteRange({ prefix: 'k', onProgress: () => void (closes && client.close()) });
  const error = await scheduler.run(deletion.catch((caught: unknown) => caught));
  return (error as ClientError).outcome;
}

test('deleteRange reports the outcome unknown when it fails after it has deleted keys', async () => {
  const [overloaded, invalid] = [errorResponse('overloaded'), errorResponse('invalid_request')];
  assert.equal(await outcomeOf({}, true), 'unknown');
  assert.equal(await outcomeOf({ range: [undefined, errorResponse('forbidden')] }), 'unknown');
  assert.equal(await outcomeOf({ deleteUnchanged: [undefined, overloaded, overloaded] }), 'unknown');
  assert.equal(await outcomeOf({ deleteUnchanged: [undefined, invalid] }), 'unknown');
});

test('deleteRange reports the outcome unknown when its first page has been deleted in part', async () => {
  const overloaded = errorResponse('overloaded');
  assert.equal(await outcomeOf({ deleteUnchanged: [errorResponse('disk_full', { deleted: 3 })] }), 'unknown');
  assert.equal(
    await outcomeOf({ deleteUnchanged: [errorResponse('overloaded', { deleted: 3 }), overloaded] }),
    'unknown',
  );
});

test('deleteRange keeps the outcome of its error while it has deleted nothing', async () => {
  const overloaded = errorResponse('overloaded');
  assert.equal(await outcomeOf({ deleteUnchanged: [overloaded, overloaded] }), 'not_executed');
  assert.equal(await outcomeOf({ deleteUnchanged: [errorResponse('forbidden')] }), 'refused');
});

test('a write by a filter reports the outcome unknown when a step is rejected after another has changed keys', async () => {
  for (const changed of [0, 1]) {
    const cluster = new ScriptedCluster();
    const responses = [jsonResponse({ changed, cursor: 'next' }), errorResponse('too_large')];
    cluster.respond = () => responses.shift();
    const run = cluster.scheduler.run(cluster.client.deleteMany({ prefix: 'k', filter: {} }));
    await assert.rejects(run, { code: 'too_large', outcome: changed === 0 ? 'refused' : 'unknown' });
  }
});

const UNKNOWN = { error: errorResponse('deadline_exceeded', { outcome: 'unknown' }).error! };

/** Sends a batch of two puts. Resolves with the revision or the outcome of each, and the number of requests. */
async function batchAfter(responses: ResponseFields[], maxAttempts: number): Promise<unknown[]> {
  const cluster = new ScriptedCluster({ maxAttempts });
  const slots = new Set<string>();
  let requestCount = 0;
  cluster.respond = ({ batch, session }) => {
    if (!batch) return undefined;
    requestCount++;
    slots.add(`${session!.slot} ${session!.sequence}`);
    return responses.shift();
  };
  const results = await cluster.scheduler.run(
    tryBatch(
      cluster.client,
      ['a', 'b'].map((put) => ({ put, value: 1 })),
    ),
  );
  assert.equal(slots.size, 1);
  return [...results.map((result) => (result.error ? result.error.outcome : result.revision)), requestCount];
}

test('a batch is retried under its session slot while an operation has an unknown outcome', async () => {
  const partial = { batch: { results: [{ revision: 5 }, UNKNOWN] } };
  const whole = { batch: { results: [{ revision: 5 }, { revision: 6 }] } };
  assert.deepEqual(await batchAfter([partial, partial, whole], 5), [5, 6, 3]);
  assert.deepEqual(await batchAfter([partial], 1), [5, 'unknown', 1]);
});

test('the operations of a batch that have succeeded keep their results if the retry fails', async () => {
  const partial = { batch: { results: [{ revision: 5 }, UNKNOWN] } };
  const overloaded = errorResponse('overloaded');
  assert.deepEqual(await batchAfter([partial, overloaded], 2), [5, 'unknown', 2]);
  const swapped = { batch: { results: [{ error: overloaded.error! }, { revision: 6 }] } };
  assert.deepEqual(await batchAfter([partial, swapped], 2), [5, 6, 2]);
});

const OVERLOADED = { error: errorResponse('overloaded').error! };
const TOO_LARGE = { error: errorResponse('too_large').error! };

function resultsOf(...results: object[]): ResponseFields {
  return { batch: { results } };
}

/** Puts a and b, and deletes c. The last response is repeated. A request is listed as its sequence and its keys. */
async function retriedBatch(responses: ResponseFields[], options: object = {}) {
  const cluster = new ScriptedCluster(options);
  const requests: string[] = [];
  cluster.respond = ({ batch, session }) => {
    if (!batch) return undefined;
    const keys = batch.operations!.map((each) => Buffer.from((each.put ?? each.delete)!.key!).toString());
    requests.push(`${session!.sequence} ${keys.join('')}`);
    return responses.length > 1 ? responses.shift() : responses[0];
  };
  const batch = cluster.client.batch([{ put: 'a', value: 1 }, { put: 'b', value: 1 }, { delete: 'c' }]);
  const results = await cluster.scheduler.run(batch.catch((error: BatchError) => error.results));
  return { results: results.map((result) => (result.error ? result.error.outcome : result.revision)), requests };
}

test('rule rejected-operations-are-retried: only the rejected operations are sent again, as a new write', async () => {
  const responses = [
    resultsOf(OVERLOADED, OVERLOADED, { revision: 4 }),
    errorResponse('overloaded'),
    resultsOf({ revision: 5 }, OVERLOADED),
    resultsOf({ revision: 6 }),
  ];
  assert.deepEqual(await retriedBatch(responses), { results: [5, 6, 4], requests: ['1 abc', '2 ab', '2 ab', '3 b'] });
});

test('a refused operation keeps its error while another operation is retried', async () => {
  const responses = [resultsOf(TOO_LARGE, OVERLOADED, { revision: 4 }), resultsOf({ revision: 5 })];
  assert.deepEqual(await retriedBatch(responses), { results: ['refused', 5, 4], requests: ['1 abc', '2 b'] });
});

test('an operation that is rejected until the deadline or the last attempt was not executed', async () => {
  const responses = () => [resultsOf({ revision: 4 }, OVERLOADED, { revision: 4 }), resultsOf(OVERLOADED)];
  for (const options of [{ deadlineMs: 5000 }, { maxAttempts: 1 }, { maxAttempts: 3 }])
    assert.deepEqual((await retriedBatch(responses(), options)).results, [4, 'not_executed', 4]);
});

test('the retry of a rejected operation keeps its name once its outcome is unknown', async () => {
  const first = resultsOf({ revision: 4 }, OVERLOADED, { revision: 4 });
  assert.deepEqual(await retriedBatch([first, resultsOf(UNKNOWN), resultsOf(OVERLOADED), resultsOf({ revision: 5 })]), {
    results: [4, 5, 4],
    requests: ['1 abc', '2 b', '2 b', '2 b'],
  });
  const lost = errorResponse('deadline_exceeded', { outcome: 'unknown' });
  const { results } = await retriedBatch([first, lost, errorResponse('overloaded')], { maxAttempts: 3 });
  assert.deepEqual(results, [4, 'unknown', 4]);
});

test('a retry whose response lacks results leaves its operations unknown', async () => {
  const responses = [resultsOf({ revision: 4 }, OVERLOADED, { revision: 4 }), resultsOf()];
  assert.deepEqual((await retriedBatch(responses)).results, [4, 'unknown', 4]);
});

test('the deletion of an absent key has an unknown outcome until a retry of its batch has settled it', async () => {
  const deletionAfter = async (responses: ResponseFields[]): Promise<unknown> => {
    const cluster = new ScriptedCluster({ maxAttempts: responses.length });
    cluster.respond = () => responses.shift();
    const [result] = await cluster.scheduler.run(tryBatch(cluster.client, [{ delete: 'a' }, { put: 'b', value: 1 }]));
    return result!.error ? result!.error.outcome : result!.deleted;
  };
  const beside = (deletion: object): ResponseFields => ({ batch: { results: [deletion, UNKNOWN] } });
  const [absent, lost] = [beside({ revision: 5 }), errorResponse('deadline_exceeded', { outcome: 'unknown' })];
  assert.equal(await deletionAfter([absent]), false);
  assert.equal(await deletionAfter([absent, lost]), 'unknown');
  assert.equal(await deletionAfter([absent, beside(UNKNOWN)]), 'unknown');
  assert.equal(await deletionAfter([absent, absent, lost]), false);
  assert.equal(await deletionAfter([absent, absent, beside(UNKNOWN)]), false);
  assert.equal(await deletionAfter([beside({ revision: 5, deleted: true }), lost]), true);
});
