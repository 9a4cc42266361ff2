// Copies all disks in the middle of a run, as a power failure would leave them. After the run, it salvages the copies:
// all of them, some of them, and again with more damage. It schedules no event, so the run is the same without it.
import { CairnError } from '../../src/base/errors.ts';
import { PLAIN } from '../../src/base/key-id.ts';
import { ALL_KEYS } from '../../src/base/key-ranges.ts';
import type { MasterKey } from '../../src/encoding/codec/encryption-keys.ts';
import { readFileSync } from '../../src/ports/file-io.ts';
import { Salvage, type SalvageReport } from '../../src/server/salvage/salvage.ts';
import { openDirectory, type StoppedDirectory } from '../../src/server/salvage/stopped-directory.ts';
import { RECORD_ALIGNMENT_BYTES, RECORD_HEADER_BYTES } from '../../src/storage/log/format.ts';
import type { PastItem } from '../../src/streams/backup/format/file-reader.ts';
import { PastState } from '../../src/streams/backup/restore/past-state.ts';
import { planRestore } from '../../src/streams/backup/restore/restore-plan.ts';
import { InvariantViolation } from '../checkers/invariant-violation.ts';
import { storedText, type Operation } from '../checkers/operation.ts';
import { checkSalvaged } from '../checkers/salvage.ts';
import { INLINE_COMPRESSOR } from '../ports/inline-compressor.ts';
import { MemoryTarget } from '../ports/memory-target.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import type { SimDisk } from '../ports/sim-disk.ts';
import { Prng } from '../prng.ts';
import type { ClientHistory } from './client-history.ts';
import { DATA_DIR, type SimCluster } from './sim-cluster.ts';

const RULE = 'salvage-reports-every-loss';

export interface SalvagingOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly history: ClientHistory;
  readonly prng: Prng;
  readonly keys: readonly MasterKey[];
  /** The disks are copied before this time. */
  readonly untilMs: number;
}

interface Copy {
  readonly disks: readonly SimDisk[];
  readonly operations: readonly Operation[];
  /** True if no fault has damaged or lost a disk. */
  readonly isIntact: boolean;
}

export class Salvaging {
  readonly #options: SalvagingOptions;
  #copy: Copy | null = null;

  constructor(options: SalvagingOptions) {
    this.#options = options;
    const { cluster, scheduler, history, prng, untilMs } = options;
    const atMs = prng.below(Math.ceil(untilMs) + 1);
    cluster.watchApplied(() => {
      if (this.#copy !== null || scheduler.nowMs < atMs) return;
      // No salvage can report what a disk has lost without a trace.
      const hosts = cluster.hosts.filter((host) => !host.isGone && !(cluster.hasForgotten && host === cluster.damaged));
      const disks = hosts.map(({ machine }) => stoppedCopy(machine.disk, prng));
      this.#copy = {
        disks,
        operations: history.operations,
        isIntact: cluster.damaged === null && !cluster.hasLostDisk,
      };
    });
  }

  async check(): Promise<void> {
    if (this.#copy === null) return;
    const { prng } = this.#options;
    const { disks, isIntact } = this.#copy;
    const report = await this.#checkDisks(disks, isIntact);
    // A group that has never had a leader has no replica with data.
    const loss = report?.findings.find(({ severity, kind }) => severity === 'loss' && kind !== 'no-replica');
    if (isIntact && loss !== undefined) throw new InvariantViolation(RULE, `all disks are intact, but ${loss.message}`);
    const survivors = disks.filter(() => prng.chance(0.6));
    await this.#checkDisks(survivors, isIntact);
    const damagesLogs = prng.chance(0.5);
    for (const disk of disks) damage(disk, damagesLogs ? /\.(sst|log)$/ : /\.sst$/, prng);
    await this.#checkDisks(prng.pick([disks, survivors]), isIntact && !damagesLogs);
  }

  async #checkDisks(disks: readonly SimDisk[], hasIntactLogs: boolean): Promise<SalvageReport | null> {
    const { keys } = this.#options;
    const { operations } = this.#copy!;
    const salvaged = await salvageDisks(disks, { keys });
    if (salvaged === null) return null;
    const { report, partitions } = salvaged;
    const names = new Set(operations.map(({ key }) => key));
    const items = salvaged.items
      .filter(({ key }) => names.has(key.toString()))
      .map(({ key, value, revision }) => ({ key: key.toString(), value: storedText(value!.bytes), revision }));
    const findings = report.findings.filter(({ kind }) => kind !== 'torn-log' || !hasIntactLogs);
    const problem = checkSalvaged({ items, findings, partitions }, operations);
    if (problem !== null)
      throw new InvariantViolation(RULE, [problem, ...findings.map(({ message }) => message)].join('; '));
    return report;
  }
}

/** What a power failure would leave now. Calls on the copy need no scheduler. */
export function stoppedCopy(disk: SimDisk, prng: Prng): SimDisk {
  return disk.crashImage(prng, { scheduler: undefined });
}

interface SalvagedDisks {
  readonly report: SalvageReport;
  readonly items: readonly PastItem[];
  /** The highest count of the directories that have data. If one has switched, the salvage finishes the split. */
  readonly partitions: number;
}

/** Salvages the disks, and reads the backup. Resolves with null if no node had finished its first start. */
export async function salvageDisks(
  disks: readonly SimDisk[],
  { keys = [], keepsOutdated = false }: { readonly keys?: readonly MasterKey[]; readonly keepsOutdated?: boolean } = {},
): Promise<SalvagedDisks | null> {
  const mutations = disks.map(({ mutationCount }) => mutationCount);
  const directories: StoppedDirectory[] = [];
  for (const disk of disks) {
    try {
      directories.push(await openDirectory(disk, DATA_DIR, { writingId: PLAIN, keys }, new Prng(0)));
    } catch (error) {
      if (!(error instanceof CairnError) || !/has no (data|identity)/.test(error.message)) throw error;
    }
  }
  if (directories.length === 0) return null;
  const backup = { target: new MemoryTarget(), compressor: INLINE_COMPRESSOR };
  const report = await new Salvage(directories).write({ ...backup, clock: { wallMs: () => 0 }, keepsOutdated });
  if (disks.some(({ mutationCount }, i) => mutationCount !== mutations[i]))
    throw new InvariantViolation(RULE, 'a disk was changed');
  const state = await PastState.open(await planRestore(backup.target, 'newest'), backup, ALL_KEYS);
  const items: PastItem[] = [];
  for await (const page of state.unchanged()) items.push(...page);
  return { report, items, partitions: Math.max(...directories.map(({ identity }) => identity.partitions)) };
}

function damage(disk: SimDisk, files: RegExp, prng: Prng): void {
  for (const path of disk.paths().filter((each) => files.test(each) && prng.chance(0.5))) {
    const usedBytes = readFileSync(disk.blocking, path).findLastIndex((byte) => byte !== 0) + 1;
    if (usedBytes === 0) continue;
    const offset = prng.below(usedBytes);
    // The last log record leaves no trace if its header is damaged (log/FORMAT.md).
    if (offset % RECORD_ALIGNMENT_BYTES >= RECORD_HEADER_BYTES) disk.flipBit(path, offset, prng.below(8));
    else if (path.endsWith('.sst')) disk.blocking.remove(path);
  }
}
