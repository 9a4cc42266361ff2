import assert from 'node:assert/strict';
import { plantMutations, type Mutation } from '../../src/base/mutations.ts';

/**
 * Runs `check` as it is and with the planted bug. The second run must fail: with an assertion of the
 * test, or with the error of the simulator or the product that `failure` matches.
 */
export async function holdsUnlike(
  bug: Mutation,
  check: () => Promise<void> | void,
  failure: RegExp | typeof assert.AssertionError = assert.AssertionError,
): Promise<void> {
  await check();
  plantMutations([bug]);
  try {
    await assert.rejects(async () => check(), failure, `found in spite of ${bug}`);
  } finally {
    plantMutations([]);
  }
}
