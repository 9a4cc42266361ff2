import { CairnError } from '../../src/base/errors.ts';
import type { Service } from '../../src/database/service/service.ts';
import { versionsOf, type History } from '../versions-of.ts';
import { InvariantViolation } from '../checkers/invariant-violation.ts';
import { byKey } from '../checkers/linearizability.ts';
import { shorten, type Operation } from '../checkers/operation.ts';
import type { Running } from './host.ts';
import type { Reached } from './reached.ts';
import { ADMINISTRATOR, type SimCluster } from './sim-cluster.ts';

/** So small that most keys have several pages, and that an answer fits in a node's queue. */
const PAGE = 2;

/**
 * Lists the versions of every key on every node. The list must contain every acknowledged write in the retained
 * history, and no write that was never sent. No client may write meanwhile.
 */
export async function checkVersions(
  { hosts }: Pick<SimCluster, 'hosts'>,
  operations: readonly Operation[],
  reached: Reached,
): Promise<void> {
  for (const [key, own] of byKey(operations)) {
    for (const { name, running } of hosts) {
      try {
        const history = await versionsOf(serviceOf(running!), key, PAGE);
        const problem = problemOf(history, own);
        if (problem !== null) throw new InvariantViolation('versions', `${key} on ${name}: ${problem}`);
        if (history.versions.length > PAGE) reached.count('keys with several pages of versions');
      } catch (error) {
        // A damaged table may not be repaired yet.
        if (!(error instanceof CairnError) || error.code !== 'corruption') throw error;
      }
    }
  }
}

function problemOf({ versions, minRevision }: History, operations: readonly Operation[]): string | null {
  const listed = new Map<number, string | null>();
  let last = Infinity;
  for (const { revision, deleted, value } of versions) {
    if (revision >= last) return `@${revision} is listed after @${last}`;
    last = revision;
    listed.set(revision, deleted ? null : (JSON.parse(Buffer.from(value).toString()) as string));
  }
  const sent = new Set(operations.map(({ call }) => (call.kind === 'put' ? call.value : null)));
  for (const [revision, value] of listed) if (!sent.has(value)) return `nobody wrote ${describe(value)} @${revision}`;
  for (const { call, outcome } of operations) {
    if ((outcome.kind !== 'written' && outcome.kind !== 'deleted') || outcome.revision <= minRevision) continue;
    const written = call.kind === 'put' ? call.value : null;
    const found = listed.get(outcome.revision);
    if (found !== written) return `expected ${describe(written)} @${outcome.revision}, found ${describe(found)}`;
  }
  return null;
}

function describe(value: string | null | undefined): string {
  return value === undefined ? 'nothing' : value === null ? 'a delete' : shorten(value);
}

function serviceOf({ node: { service, access } }: Running): Service {
  return access.known.isRequired ? access.known.ofUser(ADMINISTRATOR).over(service) : service;
}
