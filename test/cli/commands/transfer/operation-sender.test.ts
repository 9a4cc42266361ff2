import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import * as fc from 'fast-check';
import { xxHash32 } from '../../../../src/base/hash.ts';
import { partitionOf } from '../../../../src/base/placement.ts';
import { keyBytesOf, OperationSender } from '../../../../src/cli/commands/transfer/operation-sender.ts';
import { clientError } from '../../../../src/client/errors.ts';
import { UnavailableError, type PutOrDelete, type BatchResult } from '../../../../src/client/index.ts';
import { entryProblem, valueProblem } from '../../../../src/database/commands/write-limits.ts';

interface Asked {
  readonly operations: readonly PutOrDelete[];
  readonly answer: (result?: BatchResult) => void;
}

/** The value of each put is the number of its line. */
function numberOf(operation: PutOrDelete): number {
  return (operation as { readonly value: number }).value;
}

function senderOf(batchSize: number, parallel: number): { sender: OperationSender; asked: Asked[] } {
  const asked: Asked[] = [];
  const batch = (operations: readonly PutOrDelete[]): Promise<BatchResult[]> =>
    new Promise((resolve) => {
      asked.push({
        operations,
        answer: (result = { revision: 1, deleted: false }) => resolve(operations.map(() => result)),
      });
    });
  return { sender: new OperationSender({ batch }, { batchSize, parallel, mayRegroup: true }, () => undefined), asked };
}

async function addAll(sender: OperationSender, keys: readonly string[]): Promise<void> {
  for (const [i, put] of keys.entries())
    await sender.add({ number: i + 1, bytes: 1, operation: { put, value: i + 1 } });
}

const distinct = (count: number): string[] => Array.from({ length: count }, (_, i) => `k${i}`);

test('in any order of answers each line is written once, and the lines of a key in their order', async () => {
  const keys = fc.array(fc.nat(60).map(String), { minLength: 40, maxLength: 80 });
  const sizes = fc.integer({ min: 1, max: 4 });
  const property = fc.property(
    keys,
    sizes,
    sizes,
    fc.iterator(fc.nat(), { minLength: Infinity }),
    async (all, batchSize, parallel, picks) => {
      const { sender, asked } = senderOf(batchSize, parallel);
      const finished = addAll(sender, all).then(() => sender.finish());
      const lastOfKey = new Map<string, number>();
      const left = new Set(all.map((_, i) => i + 1));
      while (left.size > 0) {
        await turn();
        assert.ok(asked.length >= 1 && asked.length <= parallel);
        assert.equal(sender.firstUnanswered, Math.min(...left));
        const { operations, answer } = asked.splice(picks.next().value! % asked.length, 1)[0]!;
        assert.ok(operations.length <= batchSize);
        for (const operation of operations) {
          const [key, number] = [keyBytesOf(operation).toString(), numberOf(operation)];
          assert.ok(number > (lastOfKey.get(key) ?? 0));
          if (parallel === 1) assert.equal(number, Math.min(...left));
          assert.ok(left.delete(number));
          lastOfKey.set(key, number);
        }
        answer();
      }
      await finished;
      assert.equal(sender.written, all.length);
    },
  );
  await fc.assert(property, { seed: 1_040_003, numRuns: 60 });
});

test('requests that had to wait have few partitions, and are sent although the input pauses', async () => {
  const { sender, asked } = senderOf(100, 8);
  await addAll(sender, distinct(1500));
  for (const { answer } of asked.splice(0)) answer();
  await turn();
  const partitions = asked.map(({ operations }) => {
    const keys = operations.map(keyBytesOf);
    return new Set(keys.map((key) => partitionOf(key, 0, key.length, xxHash32(key, 0, key.length), 64))).size;
  });
  assert.equal(partitions.length, 7);
  assert.ok(Math.max(...partitions) <= 14, String(partitions));
});

test('after a stop, the line to go on from is the first of all that were not written', async () => {
  const { sender, asked } = senderOf(10, 2);
  const finished = addAll(sender, distinct(40)).then(() => sender.finish());
  await turn();
  asked[0]!.answer();
  asked[1]!.answer();
  await turn();
  const [first, second] = asked.slice(2).toSorted((a, b) => numberOf(a.operations[0]!) - numberOf(b.operations[0]!));
  first!.answer();
  second!.answer({ error: new UnavailableError('unavailable', 'nobody is there', 'not_executed') });
  await finished;
  assert.deepEqual([sender.written, sender.failed, sender.firstLeft], [30, 10, numberOf(second!.operations[0]!)]);
});

test('lines that a new leader has discarded are sent again, unless their outcome is unknown', async () => {
  const message = 'the leader changed and the write did not take place; retry';
  for (const [outcome, expected] of [
    ['not_executed', [[1, 2, 3], [2]]],
    ['unknown', [[1, 2, 3]]],
  ] as const) {
    const error = new UnavailableError('unavailable', message, outcome);
    const sent: number[][] = [];
    const batch = (operations: readonly PutOrDelete[]): Promise<BatchResult[]> => {
      sent.push(operations.map(numberOf));
      return Promise.resolve(operations.map((_, i) => (i === 1 ? { error } : { revision: 1, deleted: false })));
    };
    const sender = new OperationSender({ batch }, { batchSize: 3, parallel: 1 }, () => undefined);
    await addAll(sender, distinct(3));
    await sender.finish();
    assert.deepEqual(sent, expected);
    assert.equal(sender.isStopped, outcome === 'unknown');
  }
});

/** Sends 500 lines in one request to a partition whose entries take 1,000 bytes. */
async function sendToSmallEntries(bytesOf: (line: number) => number, rowsOfLine: number): Promise<object> {
  const stored: number[] = [];
  const said: string[] = [];
  const batch = (operations: readonly PutOrDelete[]): Promise<BatchResult[]> => {
    const lines = operations.map(numberOf);
    const bytes = lines.reduce((sum, line) => sum + bytesOf(line), 0);
    const problem = entryProblem(bytes, lines.length * rowsOfLine, 1000);
    if (problem === null) stored.push(...lines);
    const result = problem === null ? { revision: 1, deleted: false } : { error: clientError(problem) };
    return Promise.resolve(lines.map(() => result));
  };
  const sender = new OperationSender({ batch }, { batchSize: 500, parallel: 1 }, (text) => said.push(text));
  await addAll(sender, distinct(500));
  await sender.finish();
  assert.equal(new Set(stored).size, stored.length);
  assert.equal(sender.written, stored.length);
  return { written: sender.written, failed: sender.failed, said };
}

test('lines with too many index rows for one entry are sent in smaller requests', async () => {
  assert.deepEqual(await sendToSmallEntries(() => 1, 200), { written: 500, failed: 0, said: [] });
});

test('a refusal for another limit is final, whatever its message says', async () => {
  let requests = 0;
  const batch = (operations: readonly PutOrDelete[]): Promise<BatchResult[]> => {
    requests++;
    const error = clientError(valueProblem(2, 1, 'value for one partition')!);
    return Promise.resolve(operations.map(() => ({ error })));
  };
  const sender = new OperationSender({ batch }, { batchSize: 10, parallel: 1 }, () => {});
  await addAll(sender, distinct(10));
  await sender.finish();
  assert.deepEqual([requests, sender.failed], [1, 10]);
});

test('a line that is too large for an entry by itself fails alone', async () => {
  assert.deepEqual(await sendToSmallEntries((line) => (line === 77 ? 1001 : 1), 1), {
    written: 499,
    failed: 1,
    said: [
      'line 77: too_large: the keys and values that this request writes to one partition are too large: expected at most 1000 bytes, found 1001; write fewer keys at once',
    ],
  });
});
