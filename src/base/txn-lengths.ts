import { CairnError } from './errors.ts';

/** The limit of each list. It bounds how long a transaction blocks the event loop. */
const MAX_TXN_OPERATIONS = 1_000;

/** Returns `too_large` if one of a transaction's lists is too long. Both the client and the node check this limit. */
export function longListProblem(lengths: readonly number[]): CairnError | null {
  const longest = Math.max(...lengths);
  if (longest <= MAX_TXN_OPERATIONS) return null;
  const expected = `expected at most ${MAX_TXN_OPERATIONS} entries in each list of a transaction`;
  return new CairnError('too_large', `${expected}, found ${longest}`);
}

/** How many keys the compared ranges of a transaction may have together. Each partition counts its own keys. */
export const MAX_CHECKED_KEYS = 100_000;

export function tooManyCheckedKeys(): CairnError {
  const limit = `the ranges on which a transaction depends may have at most ${MAX_CHECKED_KEYS} keys`;
  return new CairnError('too_large', `${limit}; read with a limit, or keep a counter in one key`);
}
