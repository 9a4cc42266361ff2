import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import fc from 'fast-check';
import { xxHash32 } from '../../../../src/base/hash.js';
import { partitionOf } from '../../../../src/base/placement.js';
import { keyBytesOf, OperationSender } from '../../../../src/cli/commands/transfer/operation-sender.js';
import { UnavailableError, type BatchOperation, type BatchResult } from '../../../../src/client/index.js';

interface Asked {
  readonly operations: readonly BatchOperation[];
  readonly answer: (result?: BatchResult) => void;
}

/** The value of each put is the number of its line. */
function numberOf(operation: BatchOperation): number {
  return (operation as { readonly value: number }).value;
}

function senderOf(batchSize: number, parallel: number): { sender: OperationSender; asked: Asked[] } {
  const asked: Asked[] = [];
  const batch = (operations: readonly BatchOperation[]): Promise<BatchResult[]> =>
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
  const property = fc.asyncProperty(
    keys,
    sizes,
    sizes,
    fc.infiniteStream(fc.nat()),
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
