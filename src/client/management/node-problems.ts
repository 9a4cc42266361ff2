// Describes the problems of nodes, in the same words for the `cairn` command and the console.

import type { NodeEntry } from '../../base/cluster-json.ts';
import type { DamagedReplicaJson, IntegrityJson } from '../../base/integrity-json.ts';
import type { Slowness } from '../../base/slowness.ts';
import type { SplitSpace } from '../../base/split-json.ts';
import { durationText } from './duration-text.ts';
import { sizeText } from './size-text.ts';

export interface NodeProblem {
  readonly kind: 'damaged' | 'repairing' | 'broken link' | 'slow' | 'full' | 'clock' | 'low space' | 'token expires';
  readonly summary: string;
  readonly advice: string;
}

const MAX_LISTED_PARTITIONS = 8;
/** The warning begins when a split needs this share of the free space. The alert CairnSplitNeedsSpace has the same limit. */
const SPLIT_SPACE_SHARE = 0.6;
const SLOW_CAUSES: Readonly<Record<Slowness['cause'], string>> = {
  log: 'slow disk writes',
  tables: 'slow disk reads',
  cpu: 'too little CPU',
  network: 'a slow or lossy network',
  disk_full: 'a full disk',
};

/** The most serious problem comes first. */
export function problemsOf({
  id,
  integrity,
  brokenLinks,
  slow,
  clockOffsetMs,
  splitSpace,
  tokenExpiresAt,
}: Partial<NodeEntry> & Pick<NodeEntry, 'id'>): NodeProblem[] {
  return [
    ...(integrity ? damageProblems(id, integrity) : []),
    ...(brokenLinks ? [linkProblem(id, brokenLinks)] : []),
    ...(slow ? [slowProblem(id, slow)] : []),
    ...(clockOffsetMs ? [clockProblem(id, clockOffsetMs)] : []),
    ...(splitSpace ? splitSpaceProblems(id, splitSpace) : []),
    ...(tokenExpiresAt ? [tokenProblem(id, tokenExpiresAt)] : []),
  ];
}

function tokenProblem(id: string, expiresAt: string): NodeProblem {
  const advice = 'Find it with `cairn token list`, give its program a new token, and then revoke the old token.';
  return { kind: 'token expires', summary: `${id} has a client whose token expires at ${expiresAt}`, advice };
}

function splitSpaceProblems(id: string, { neededBytes, freeBytes }: SplitSpace): NodeProblem[] {
  if (neededBytes <= SPLIT_SPACE_SHARE * freeBytes) return [];
  const fits = neededBytes <= freeBytes;
  const [needed, free] = [neededBytes, freeBytes].map(sizeText);
  const summary = `${id} ${fits ? 'may soon lack' : 'lacks'} the disk space for a split: it needs ${needed}, and ${free} are free`;
  const remedy = fits
    ? 'If the data will grow, add nodes now, or run `cairn cluster split --partitions N`.'
    : 'To grow, first enlarge the disk, or replace the node by one with a larger disk.';
  return [{ kind: 'low space', summary, advice: `More nodes share the data evenly only after a split. ${remedy}` }];
}

function clockProblem(id: string, offsetMs: number): NodeProblem {
  return {
    kind: 'clock',
    summary: `The revisions of ${id} are ${durationText(offsetMs)} ahead of the wall clock, which was set back`,
    // The revision clock loses a sixteenth of the time that passes.
    advice: `Check NTP. If the wall clock is right, it catches up in ${durationText(16 * offsetMs)}, and times are converted until then.`,
  };
}

function linkProblem(id: string, others: readonly string[]): NodeProblem {
  return {
    kind: 'broken link',
    summary: `${id} has a broken link to ${others.join(', ')}`,
    advice:
      'Check the firewalls and routes between these nodes. ' +
      'Nodes with fewer broken links lead the partitions until the link has worked for 30 seconds.',
  };
}

function damageProblems(id: string, { damagedTables, damagedReplicas }: IntegrityJson): NodeProblem[] {
  const waiting = damagedReplicas.filter(({ state }) => state === 'waiting');
  if (waiting.length > 0) {
    const summary = `${id} has damaged data in ${groupNames(waiting)}, and cannot fetch the lost keys from another replica`;
    const advice = waiting.every(({ isOnlyReplica }) => isOnlyReplica)
      ? 'Restore a backup, or stop the node and save the readable data with `cairn salvage`.'
      : 'Start any nodes that are down, and check the free disk space. If no replica has the keys, restore a backup or use `cairn salvage`.';
    return [{ kind: 'damaged', summary, advice }];
  }
  if (damagedReplicas.length + damagedTables.length === 0) return [];
  const work =
    damagedReplicas.length > 0
      ? `repairing ${groupNames(damagedReplicas)} from other nodes`
      : 'removing damaged tables';
  return [{ kind: 'repairing', summary: `${id} is ${work}`, advice: 'The repair is automatic. Check the disk.' }];
}

function groupNames(replicas: readonly DamagedReplicaJson[]): string {
  const partitions = replicas.flatMap(({ partition }) => partition ?? []);
  const names = partitions.length < replicas.length ? ['the meta group'] : [];
  if (partitions.length > MAX_LISTED_PARTITIONS) names.push(`${partitions.length} partitions`);
  else if (partitions.length > 0) names.push(`partition${partitions.length === 1 ? '' : 's'} ${partitions.join(', ')}`);
  return names.join(' and ');
}

function slowProblem(id: string, { cause, isRecovering }: Slowness): NodeProblem {
  // A newer node may report a cause that this program does not know.
  const summary = `${id} ${isRecovering ? 'is recovering from' : 'has'} ${SLOW_CAUSES[cause] ?? cause}`;
  if (cause === 'disk_full' && !isRecovering) {
    const advice = 'Free disk space, or delete keys: their space returns after --history-window.';
    return { kind: 'full', summary, advice };
  }
  return {
    kind: 'slow',
    summary,
    advice:
      'Healthy nodes take over as partition leaders. ' +
      'The node leads again automatically once it has been healthy for a while.',
  };
}
