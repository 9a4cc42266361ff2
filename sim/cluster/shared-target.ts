import type { NodeOptions } from '../../src/server/node/node-options.ts';
import {
  restorable,
  type Restorable,
  fullBackupsOf,
  changesOf,
  LEASE,
  withoutParts,
} from '../../src/streams/backup/format/names.ts';
import type { BackupTuning } from '../../src/streams/backup/write/tuning.ts';
import type { Prng } from '../prng.ts';
import { REVISIONS_PER_MS } from '../../src/base/times.ts';
import type { BackupFile } from '../../src/ports/backup-target.ts';
import { InvariantViolation } from '../checkers/invariant-violation.ts';
import { INLINE_COMPRESSOR } from '../ports/inline-compressor.ts';
import { MemoryTarget, type TargetFault } from '../ports/memory-target.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import type { SimMachine } from '../sim-machine.ts';
import type { Reached } from './reached.ts';

/** The retention period. Even the shortest allowed period is longer than a run. */
export const KEEP = '1h';
const KEEP_REVISIONS = 3_600_000 * REVISIONS_PER_MS;
const TROUBLES = ['none', 'none', 'none', 'none', 'slow', 'fails', 'fails-when-done', 'is-full'] as const;
const LONGEST_TROUBLE_MS = 1500;
const SLOW_MS = 1000;
const DEFAULT_MS = 20;
/** The state of the target is saved about once in this many writes. */
const MOMENT_EVERY = 5;
const MAX_MOMENTS = 4;

/** These limits are so small that a run has many files, and a full backup several parts. */
export const BACKUP_TUNING: BackupTuning = {
  fileMs: 300,
  quietMs: 1500,
  fileBytes: 20_000,
  partBytes: 1,
  pageItems: 3,
  throttleMs: 300,
  historyMs: 1000,
  minReserves: 0,
  historyPollMs: 50,
  pauseMs: 50,
  stalledMs: 3000,
  restartMs: 100,
  recheckMs: 200,
  maintenanceMs: 1000,
  markerCheckMs: 500,
  mergeMs: 1000,
  mergedBytes: 5000,
  leaseRenewalMs: 100,
  leaseTimeoutMs: 400,
};

/** The files that all nodes share. The map reports each change. */
class SharedFiles extends Map<string, Uint8Array> {
  onWrite: () => void = () => {};
  onRemove: (before: readonly Restorable[]) => void = () => {};

  override set(name: string, bytes: Uint8Array): this {
    super.set(name, bytes);
    if (name !== LEASE) this.onWrite();
    return this;
  }

  override delete(name: string): boolean {
    const before = spansOf(this);
    const wasThere = super.delete(name);
    if (wasThere) this.onRemove(before);
    return wasThere;
  }
}

/** What can be restored with these files. */
export function spansOf(files: ReadonlyMap<string, Uint8Array>): Restorable[] {
  return restorable(fullBackupsOf(listed(files)), changesOf(listed(files)));
}

/** Whether two nodes have written at the same time: then some changes are there twice. */
export function hasTwoWriters(files: ReadonlyMap<string, Uint8Array>): boolean {
  return withoutParts(changesOf(listed(files))).some(({ from }, i, all) => i > 0 && from < all[i - 1]!.to);
}

/** Whether incremental files have been merged. */
export function hasMerged(files: ReadonlyMap<string, Uint8Array>): boolean {
  const changes = changesOf(listed(files));
  return !hasTwoWriters(files) && withoutParts(changes).length < changes.length;
}

function listed(files: ReadonlyMap<string, Uint8Array>): BackupFile[] {
  return [...files.keys()].sort().map((name) => ({ name, bytes: files.get(name)!.length }));
}

export interface SharedTargetOptions {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly reached: Reached;
}

/** Where the nodes of a run keep their backup. It is slow, fails, and is full now and then. */
export class SharedTarget {
  /** Earlier states of the target. Each is all that would remain if the cluster were lost at that moment. */
  readonly moments: ReadonlyMap<string, Uint8Array>[] = [];
  /** The one machine that cannot reach the target, or null. */
  cutOff: SimMachine | null = null;
  readonly #options: SharedTargetOptions;
  readonly #files = new SharedFiles();
  #spans: readonly Restorable[] | null = null;
  #trouble: (typeof TROUBLES)[number] = 'none';
  #troubleEndsMs = 0;
  #isHealed = false;

  constructor(options: SharedTargetOptions) {
    this.#options = options;
    const { prng, scheduler } = options;
    this.#files.onWrite = () => {
      this.#spans = null;
      if (!prng.chance(1 / MOMENT_EVERY)) return;
      if (this.moments.length === MAX_MOMENTS) this.moments.splice(prng.below(MAX_MOMENTS), 1);
      this.moments.push(new Map(this.#files));
    };
    this.#files.onRemove = (before) => {
      this.#spans = null;
      const problem = lostBy(before, this.spans);
      if (problem !== null) scheduler.fail(new InvariantViolation('backup', problem));
    };
  }

  get files(): ReadonlyMap<string, Uint8Array> {
    return this.#files;
  }

  get spans(): readonly Restorable[] {
    return (this.#spans ??= spansOf(this.#files));
  }

  /** Returns the backup port for the processes of a machine. */
  of(machine: SimMachine): NonNullable<NodeOptions['backups']> {
    const files = this.#files;
    const openTarget = (): MemoryTarget =>
      new MemoryTarget({ files, clock: machine.clock, fault: () => this.#fault(machine) });
    return { openTarget, compressor: INLINE_COMPRESSOR };
  }

  heal(): void {
    this.#isHealed = true;
  }

  #fault(machine: SimMachine): TargetFault {
    const { prng, scheduler, reached } = this.#options;
    const slowMs = prng.unit() * DEFAULT_MS;
    if (this.#isHealed) return { slowMs };
    if (machine === this.cutOff) return 'fails';
    if (scheduler.nowMs >= this.#troubleEndsMs) {
      this.#trouble = prng.pick([...TROUBLES]);
      this.#troubleEndsMs = scheduler.nowMs + prng.unit() * LONGEST_TROUBLE_MS;
    }
    const trouble = this.#trouble;
    if (trouble === 'none') return { slowMs };
    reached.count(`backup place ${trouble}`);
    return trouble === 'slow' ? { slowMs: prng.unit() * SLOW_MS } : trouble;
  }
}

/** Describes the revisions that should be retained but can no longer be restored. Null if there are none. */
function lostBy(before: readonly Restorable[], after: readonly Restorable[]): string | null {
  const oldest = (before.at(-1)?.to ?? 0) - KEEP_REVISIONS;
  const lost = before.find(({ from, to }) => {
    const isKept = after.some((span) => span.from <= Math.max(from, oldest) && span.to >= to);
    return to >= oldest && !isKept;
  });
  return lost === undefined ? null : `a file was removed that is needed to restore @${lost.from} to @${lost.to}`;
}
