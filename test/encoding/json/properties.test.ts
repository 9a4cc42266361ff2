import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { CairnError } from '../../../src/base/errors.ts';
import { JsonPatch } from '../../../src/encoding/json/json-patch.ts';
import { MergePatch } from '../../../src/encoding/json/merge-patch.ts';
import {
  applyToModel,
  escaped,
  mergeModels,
  pointersOf,
  someModel,
  someName,
  textOf,
  type Model,
  type ModelOperation,
} from './model.ts';

const RUNS = Number(process.env['CAIRN_TEST_RUNS'] ?? 3000);
const MAX_BYTES = 1 << 20;
const someSpace = fc.constantFrom('', ' ', '\n\t');

function bytes(text: string): Buffer {
  return Buffer.from(text);
}

/** No name and no string of the models holds white space. */
function withoutSpace(text: Uint8Array): string {
  return Buffer.from(text).toString().replaceAll(/\s/g, '');
}

test('a merge patch does what the pseudocode of RFC 7396 does, and keeps the order', async () => {
  await fc.assert(
    fc.property(fc.option(someModel), someModel, someSpace, someSpace, (target, patch, space, patchSpace) => {
      // The empty list is a JSON patch, which is refused as a merge patch.
      fc.pre(textOf(patch) !== '[]');
      const text = target === null ? null : bytes(textOf(target, space));
      const result = new MergePatch(bytes(textOf(patch, patchSpace))).apply(text, MAX_BYTES);
      assert.equal(withoutSpace(result), textOf(mergeModels(target ?? undefined, patch)));
    }),
    { numRuns: RUNS },
  );
});

const someStep = fc.record({
  op: fc.constantFrom('add', 'add', 'remove', 'replace', 'move', 'copy', 'test'),
  from: fc.nat(),
  path: fc.nat(),
  /** A step below the value that `path` chooses: most go nowhere, but for `add`. */
  below: fc.option(someName, { freq: 2 }),
  value: someModel,
  testsWhatIsThere: fc.boolean(),
});
type Step = typeof someStep extends fc.Arbitrary<infer T> ? T : never;

/** An operation on places that mostly exist. */
function operationOn(document: Model, { op, from, path, below, value, testsWhatIsThere }: Step): ModelOperation {
  const pointers = pointersOf(document);
  const chosen = pointers[path % pointers.length]! + (below === null ? '' : `/${escaped(below)}`);
  const source = pointers[from % pointers.length]!;
  if (op === 'copy' || op === 'move') return { op, from: source, path: chosen };
  if (op !== 'test' || !testsWhatIsThere) return { op, path: chosen, value };
  // Copied to the top, the value is the whole document.
  return { op, path: source, value: applyToModel(document, { op: 'copy', from: source, path: '' })! };
}

function textOfOperation(operation: ModelOperation, space: string): string {
  return textOf(new Map(Object.entries(operation)), space);
}

test('a JSON patch does what its operations do to plain data one by one, and fails where they fail', async () => {
  let failed = 0;
  let passed = 0;
  await fc.assert(
    fc.property(
      someModel,
      fc.array(someStep, { maxLength: 8 }),
      someSpace,
      someSpace,
      (target, steps, space, inner) => {
        let document: Model | undefined = target;
        const operations: string[] = [];
        for (const step of steps) {
          const operation = operationOn(document, step);
          // Refused before anything is applied.
          if (operation.op === 'remove' && operation.path === '') continue;
          if (operation.op === 'move' && operation.path.startsWith(`${operation.from}/`)) continue;
          operations.push(textOfOperation(operation, inner));
          document = applyToModel(document, operation);
          if (document === undefined) break;
        }
        const patch = new JsonPatch(bytes(`[${operations.join()}]`));
        const apply = (): Uint8Array => patch.apply(bytes(textOf(target, space)), MAX_BYTES);
        if (document !== undefined) {
          passed++;
          assert.equal(withoutSpace(apply()), textOf(document));
          return;
        }
        failed++;
        assert.throws(apply, (error) => {
          assert.ok(error instanceof CairnError);
          assert.deepEqual([error.code, error.extra?.['operation']], ['patch_failed', operations.length - 1]);
          return true;
        });
      },
    ),
    { numRuns: RUNS },
  );
  assert.ok(
    passed > RUNS / 10 && failed > RUNS / 10,
    `${passed} patches passed, ${failed} failed: too few of one kind`,
  );
});
