import { AuthError } from '../../../client/errors.ts';
import { EXIT_CODES, ReportedError } from '../../exit-code.ts';
import { keyCell, printable, say, warn, write, type Terminal } from '../../terminal/output.ts';
import type { KeyCount } from './conditional-writes.ts';
import type { Written } from './write-past.ts';

/**
 * Prints the counts of a restore to `revision`. Throws if keys have failed, or were skipped because other clients
 * changed them. A dry run also reports its `obstacle`: the error with which the restore would not begin.
 */
export async function report(
  terminal: Terminal,
  result: Written,
  isDry: boolean,
  revision: number,
  obstacle: Error | null = null,
): Promise<void> {
  const { written, deleted, same, changed, failed } = result;
  const locks = result.locks?.skipped;
  if (isDry) sayChanges(terminal, 'would', result);
  sayKeys(terminal, 'skipped, because other clients changed them:', changed);
  if (result.locks) sayLocks(terminal, result.locks);
  const counts = { written: written.count, deleted: deleted.count, same: same.count, changed: changed.count, failed };
  const lockCount = locks?.count && { locks: locks.count };
  await write(terminal, `${JSON.stringify({ ...(isDry && { dryRun: true }), ...counts, ...lockCount, revision })}\n`);
  if (obstacle instanceof AuthError) {
    // A user who may only read can compare the data with its past, and leave the restore to another user.
    warn(
      terminal,
      'with your rights the restore would fail, ' +
        `so this dry run only compared the keys and did not test the writes: ${obstacle.message}`,
    );
  } else if (obstacle !== null) throw obstacle;
  if (failed > 0) throw new Error(`${failed} keys ${isDry ? 'would be refused' : 'could not be restored'}`);
  if (changed.count > 0) throw new ReportedError(EXIT_CODES.conflict);
}

export function sayIfNoKeys(
  terminal: Terminal,
  prefix: string,
  { written, deleted, same, changed, failed, locks }: Written,
): void {
  if (written.count + deleted.count + same.count + changed.count + failed + (locks?.skipped.count ?? 0) > 0) return;
  say(terminal, `no key begins with ${JSON.stringify(prefix)}, at that time or now`);
}

export function sayChanges(terminal: Terminal, verb: 'would' | 'will', { written, deleted }: Written): void {
  sayKeys(terminal, `${verb} write`, written);
  sayKeys(terminal, `${verb} delete`, deleted);
}

export function sayLocks(terminal: Terminal, { skipped }: { readonly skipped: KeyCount }): void {
  sayKeys(terminal, 'left alone, because they belong to locks or elections:', skipped);
}

export function sayKeys(terminal: Terminal, what: string, { count, first }: KeyCount): void {
  if (count === 0) return;
  const names = printable(first.map(keyCell).join(', '));
  say(terminal, `${what} ${count} ${count === 1 ? 'key' : 'keys'}: ${names}${count > first.length ? ', ...' : ''}`);
}
