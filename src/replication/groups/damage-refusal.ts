import { CairnError } from '../../base/errors.js';
import type { Group } from './group.js';

export function isCorruption(error: unknown): error is CairnError {
  return error instanceof CairnError && error.code === 'corruption';
}

/**
 * Converts the `corruption` of a read in these groups to `not_ready` if an intact replica takes over, so that the request
 * is retried there (rule damage-is-routed-around). Other errors are returned unchanged. The caller must not have executed
 * anything.
 */
export function refusalIfDamaged<E>(groups: readonly Group[], error: E): E | CairnError {
  const group = isCorruption(error) ? groups.find(({ raft }) => raft.isWithdrawn) : undefined;
  return group === undefined ? error : beingRepaired(group);
}

export function beingRepaired({ name }: Group): CairnError {
  return new CairnError('not_ready', `a replica of ${name} is damaged and waits for its repair; retry`);
}
