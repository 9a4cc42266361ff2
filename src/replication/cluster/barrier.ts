import { CairnError } from '../../base/errors.ts';
import { Backoff } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';
import { retry } from './leader-rpc.ts';

const PAUSES_MS = [5, 100] as const;

/**
 * Waits until all targets, nodes or partitions, have confirmed a change of a setting. `confirm` is
 * repeated for a target while it rejects with a CairnError. The targets that have not confirmed
 * after `timeoutMs` are `pending`.
 */
export async function barrier<Target, Confirmation>(
  clock: Clock,
  targets: readonly Target[],
  timeoutMs: number,
  confirm: (target: Target, leftMs: number) => Promise<Confirmation>,
): Promise<{ readonly confirmations: readonly Confirmation[]; readonly pending: readonly Target[] }> {
  const results: (Confirmation | CairnError)[] = await Promise.all(
    targets.map((target) => {
      const backoff = new Backoff(clock, timeoutMs, ...PAUSES_MS);
      return retry(backoff, () => confirm(target, backoff.leftMs));
    }),
  );
  return {
    confirmations: results.filter((result): result is Confirmation => !(result instanceof CairnError)),
    pending: targets.filter((_, i) => results[i] instanceof CairnError),
  };
}
