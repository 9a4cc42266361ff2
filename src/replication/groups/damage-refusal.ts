import { CairnError } from '../../base/errors.ts';
import { isCorruption } from '../../storage/engine/damage/read-errors.ts';
import type { Group } from './group.ts';

/**
 * Converts the `corruption` of a read in these groups to `not_ready` if an intact replica takes over or a repair is under
 * way, so that the request is retried (rule damage-is-routed-around). Other errors are returned unchanged. The caller
 * must not have executed anything.
 */
export function refusalIfDamaged<E>(groups: readonly Group[], error: E): E | CairnError {
  const group = isCorruption(error) ? groups.find(({ hasTemporaryDamage }) => hasTemporaryDamage) : undefined;
  return group === undefined ? error : beingRepaired(group);
}

/** Resolves with `fallback` if the read meets damage in these groups, and the damage is not final. */
export async function unlessDamaged<T>(groups: readonly Group[], read: T | Promise<T>, fallback: T): Promise<T> {
  try {
    return await read;
  } catch (error) {
    if (refusalIfDamaged(groups, error) === error) throw error;
    return fallback;
  }
}

/** Whether the leader is not ready only for the requests that read a damaged table. */
export function isDamageRefusal({ extra }: CairnError): boolean {
  return extra?.['isDamaged'] === true;
}

function beingRepaired({ name }: Group): CairnError {
  const problem = `a replica of ${name} is damaged and is waiting to be repaired; retry`;
  return new CairnError('not_ready', problem, { extra: { isDamaged: true } });
}
