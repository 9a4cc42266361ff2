import { DETOURS, FAILPOINTS } from '../../../src/base/failpoints.js';
import { TROUBLES } from './feeds/receivers.js';
import { MIRRORS_MUST_REACH, runMirrors } from './mirrors/run-mirrors.js';
import { Reached } from './reached.js';
import { isEncryptionSeed, isFeedSeed, runCluster, swarmOf, type RunOptions, type RunResult } from './run.js';
import type { Fault } from './swarm.js';
import { isZoneSeed, runZones } from './zones/run-zones.js';

/** A long campaign that did not reach all of these shows little, so it fails. */
export const MUST_REACH = [
  'elections',
  'leaders stepped down',
  'logs recovered',
  'logs truncated',
  'uncommitted tails recovered',
  'entries read back from segments',
  'logs compacted',
  'groups damaged',
  'groups repaired',
  'repairs ended by an answer',
  'starts refused for a lost vote',
  'tables flushed',
  'killed while running',
  'killed while starting',
  'ended by an error of the disk',
  'get found',
  'get absent',
  'stale get found',
  'stale gets of old data',
  'put written',
  'put conflict',
  'put unknown',
  'delete deleted',
  'delete conflict',
  'batches',
  'scans',
  'scans of the past',
  'writes repeated with an Idempotency-Key',
  'reused Idempotency-Keys refused',
  'transaction in several partitions committed',
  'transaction in several partitions refused',
  'transaction in several partitions unknown',
  'transactions handed over',
  'transactions with a hot key answered twice',
  'transaction in one partition committed',
  'transaction in one partition refused',
  'transaction in one partition unknown',
  'read-only transaction committed',
  'read-only transaction refused',
  'instants',
  'instants given up',
  'looks for an answer that was due',
  'frames sent',
  'connections lost',
  'connections refused',
  'messages to full queues',
  'requests refused',
  'requests of unknown outcome',
  'bulk streams broken',
  'calls forwarded',
  'calls tried again',
  'parts read elsewhere',
  'parts taken over',
  'keys read by workers',
  'fault break-connections',
  'fault half-open',
  'fault narrow-link',
  'fault flipped-frame',
  'fault kill',
  'fault power-loss',
  'fault all-power-loss',
  'fault pause',
  'fault split',
  'fault one-way-cut',
  'fault bridge',
  'fault isolate-leader',
  'fault packet-loss',
  'fault slow-link',
  'fault slow-log',
  'fault clock-jump',
  'fault clock-drift',
  'fault disk-full',
  'fault flipped-disk-byte',
  'fault disk-error',
  'fault leader-transfer',
  'fault membership',
  'fault node-change',
  'fault hanging-log',
  'fault outage',
  'fault lost-log-tail',
  'fault disk-set-back',
  'fault flipped-byte-beside-dead-node',
  'fault flipped-table-byte',
  'fault slow-reader',
  'fault long-pause',
  'fault zone-kill',
  'fault zone-power-loss',
  'fault zone-cut',
  'leaders gathered in the leader zone',
  'majorities that did without a node',
  'logs that lost their tail',
  'disks set back',
  'reads of damaged blocks refused',
  'backups restored',
  'backups compared with the history of a node',
  'backups with a gap',
  'backups of two writers',
  'backups with merged changes',
  'interrupted bases that became whole',
  'breaks of a backup',
  'backup place slow',
  'backup place fails',
  'backup place fails-when-done',
  'backup place is-full',
  ...TROUBLES.map((trouble) => `receiver ${trouble}`),
  ...['put', 'delete', 'expire', 'leave', 'state'].map((kind) => `feed sent ${kind}`),
  'batches of feeds that came after later ones',
  'feeds resumed',
  'feeds replayed',
  'feeds replaced',
  'encryption turned on',
  'encryption turned off',
  'keys rotated',
  'keys changed during a rotation',
  'keys removed',
  'starts refused for a missing key',
  'disks searched for plain bytes',
  'nonces compared',
  'encrypted backups restored',
  'ranges open across a snapshot',
  'pauses that outlasted a data directory',
  'one wrong clock of two',
  'wrong clock of the only node',
  'nodes joined',
  'nodes removed',
  'rights changed: user',
  'rights changed: no-user',
  'rights changed: role',
  'rights changed: no-token',
  'rights changed: key',
  'rights changed: enabled',
  'rights changed without all nodes',
  'calls refused for missing rights',
  'queries answered by an index',
  'aggregates answered by an index',
  'answers of an index compared with a scan',
  'answers of an index about the past',
  'cursors that went on with another plan',
  'queries planned again',
  'index builds that met an older lock',
  'index builds that changed their leader',
  ...[...Object.keys(FAILPOINTS), ...Object.keys(DETOURS)].map((name) => `place ${name}`),
] as const;
/** This many seeds reach nearly everything. */
const LONG_ENOUGH = 100;
/** This many also reach what is rare. */
const VERY_LONG = 1_000;
const RARE: ReadonlySet<string> = new Set(['place raft-snapshot-matched', 'interrupted bases that became whole']);
/** Of the calls that clients made; the rest was refused or timed out. */
const MIN_ANSWERED_SHARE = 0.3;

export class Totals {
  readonly reached: Reached;
  seeds = 0;
  operations = 0;
  answered = 0;
  virtualMs = 0;

  constructor(hasMirrors = false) {
    this.reached = new Reached(hasMirrors ? MIRRORS_MUST_REACH : MUST_REACH);
  }

  add({ reached, operations, answered, virtualMs }: RunResult): void {
    this.seeds++;
    this.operations += operations;
    this.answered += answered;
    this.virtualMs += virtualMs;
    this.reached.add(reached);
  }

  /** Why these runs show little, or null. */
  get shortfall(): string | null {
    if (this.seeds < LONG_ENOUGH) return null;
    const missing = this.reached.missing().filter((name) => this.seeds >= VERY_LONG || !RARE.has(name));
    if (missing.length > 0) return `never reached: ${missing.join(', ')}`;
    if (this.answered < this.operations * MIN_ANSWERED_SHARE) {
      return `only ${this.answered} of ${this.operations} operations were answered`;
    }
    return null;
  }
}

export interface Seeds {
  readonly first: number;
  readonly count: number;
  /** Only seeds whose runs may have this fault. */
  readonly fault: Fault | undefined;
  /** As in `RunOptions`. */
  readonly hasQueries: boolean | undefined;
  /** As in `runSeed`. */
  readonly hasFeeds: boolean | undefined;
  readonly hasEncryption: boolean | undefined;
  readonly hasZones: boolean | undefined;
  readonly hasMirrors?: boolean | undefined;
}

/** Runs a seed with zones, or without them and perhaps with feeds and encryption. By default the seed decides. */
export function runSeed(options: RunOptions, hasZones?: boolean): Promise<RunResult> {
  if (options.hasMirrors === true) return runMirrors(options);
  const { seed, hasFeeds = isFeedSeed(seed), hasEncryption = isEncryptionSeed(seed) } = options;
  const isZoned = hasZones ?? (options.hasFeeds !== true && options.hasEncryption !== true && isZoneSeed(seed));
  return isZoned ? runZones(options) : runCluster({ ...options, hasFeeds, hasEncryption, hasSlowReaders: true });
}

/** Runs seeds in their order until one fails, all are done or `isOver`. */
export async function campaign(
  { first, count, fault, hasZones, hasQueries, hasFeeds, hasEncryption, hasMirrors }: Seeds,
  totals: Totals,
  isOver: () => boolean,
  onSeed: (result: RunResult) => void,
): Promise<RunResult | null> {
  for (let seed = first, done = 0; done < count && !isOver(); seed++) {
    if (fault !== undefined && !swarmOf(seed).faults.has(fault)) continue;
    done++;
    const result = await runSeed({ seed, hasQueries, hasFeeds, hasEncryption, hasMirrors }, hasZones);
    totals.add(result);
    onSeed(result);
    if (result.failure !== null) return result;
  }
  return null;
}
