import { Prng } from '../../../sim/prng.ts';
import { type DirectoryKeys, Keyring } from '../../../src/encoding/codec/keyring.ts';
import { Log } from '../../../src/storage/log/log.ts';
import type { LogOptions } from '../../../src/storage/log/log-options.ts';
import type { LogRecoverySink } from '../../../src/storage/log/recovery.ts';
import type { Clock } from '../../../src/ports/clock.ts';
import { directoryKeys, testKey } from '../../encoding/codec/test-keys.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../sim/ports/sim-clock.ts';
import { SimDisk, type SimDiskOptions } from '../../../sim/ports/sim-disk.ts';
import { SimLogWriter } from '../../../sim/ports/sim-log-writer.ts';
import { SimRandom } from '../../../sim/ports/sim-random.ts';

export const DIRECTORY = '/data/log';

export const KEYS = [testKey(1), testKey(2)] as const;
/** Reads all that a world writes. */
export const KEYRING = new Keyring(directoryKeys(...KEYS));

/** What the starts of a world write with: no key, always the same one, or any of two keys and `plain`. */
export type KeyPlan = 'none' | 'one' | 'changing';

/** CAIRN_TEST_KEYS=one or CAIRN_TEST_KEYS=changing runs all tests of the log with encryption. */
const KEY_PLAN = process.env['CAIRN_TEST_KEYS'] as KeyPlan | undefined;

/** A share of the seeds for each plan. */
export function keyPlanOf(seed: number): KeyPlan {
  return KEY_PLAN ?? (['none', 'changing', 'none', 'none', 'changing', 'none', 'none', 'one'] as const)[seed % 8]!;
}

export interface RecoveredEntry {
  readonly group: number;
  readonly replicaId: number;
  readonly term: number;
  readonly index: number;
  readonly revision: number;
  readonly kind: number;
  readonly payload: Uint8Array;
}

export interface RecoveredHardState {
  readonly group: number;
  readonly replicaId: number;
  readonly term: number;
  readonly vote: number;
  readonly commit: number;
}

/** One process over a simulated disk. */
export interface Life {
  readonly log: Log;
  readonly writer: SimLogWriter;
  readonly clock: SimClock;
  readonly entries: RecoveredEntry[];
  readonly hardStates: RecoveredHardState[];
  readonly durable: () => number;
  readonly failures: Error[];
  readonly warnings: string[];
}

export class World {
  readonly prng: Prng;
  readonly scheduler: Scheduler;
  disk: SimDisk;
  readonly #keyPlan: KeyPlan;
  /** Its own generator, so that keys change no other draws. */
  readonly #keyChoice: Prng;

  constructor(seed: number, disk: Partial<SimDiskOptions> = {}, keyPlan = KEY_PLAN ?? 'none') {
    this.#keyPlan = keyPlan;
    this.#keyChoice = new Prng(seed + 2 ** 32);
    this.prng = new Prng(seed);
    this.scheduler = new Scheduler(this.prng);
    this.disk = new SimDisk({ prng: this.prng.fork(), scheduler: this.scheduler, ...disk });
    this.disk.blocking.makeDirectory('/data');
    this.disk.blocking.syncDirectory('/');
  }

  /** Small segments and a small ring unless told. Throws what recovery throws. */
  start(options: Partial<LogOptions> = {}, sink?: LogRecoverySink): Life {
    const entries: RecoveredEntry[] = [];
    const hardStates: RecoveredHardState[] = [];
    const failures: Error[] = [];
    const warnings: string[] = [];
    let durable = 0;
    const clock = new SimClock(this.scheduler);
    const writer = this.writer(clock);
    const log = Log.open(
      {
        directory: DIRECTORY,
        disk: this.disk,
        clock,
        random: new SimRandom(this.prng.uint32()),
        writer,
        maxEntryBytes: 1000,
        segmentBytes: 8192,
        ringBytes: 8192,
        // Tests count records.
        confirmAfterMs: Infinity,
        onDurable: (sequence) => {
          durable = sequence;
        },
        onFatal: (error) => failures.push(error),
        onWarning: (message) => warnings.push(message),
        ...(this.#keyPlan !== 'none' && { keys: this.#nextKeys() }),
        ...options,
      },
      sink ?? {
        entry: (group, replicaId, term, index, revision, kind, bytes, start, length) => {
          const payload = bytes.slice(start, start + length);
          entries.push({ group, replicaId, term, index, revision, kind, payload });
        },
        hardState: (group, replicaId, term, vote, commit) => {
          hardStates.push({ group, replicaId, term, vote, commit });
        },
      },
    );
    return { log, writer, clock, entries, hardStates, durable: () => durable, failures, warnings };
  }

  #nextKeys(): DirectoryKeys {
    const first = this.#keyPlan === 'one' ? KEYS[0] : this.#keyChoice.pick([...KEYS, 'plain' as const]);
    return directoryKeys(first, ...KEYS.filter((key) => key !== first));
  }

  writer(clock: Clock): SimLogWriter {
    const latency = this.prng.fork();
    return new SimLogWriter({ disk: this.disk.blocking, clock, latencyMs: () => latency.unit() });
  }

  /** The machine stops now; what the disk then holds is what the next start finds. */
  crash(): void {
    this.disk = this.disk.crash(this.prng);
  }

  /** The process is killed, the page cache stays. */
  kill(): void {
    this.disk = this.disk.processExit();
  }

  async durably(life: Life): Promise<number> {
    const sequence = life.log.seal();
    await this.scheduler.run(life.log.whenDurable(sequence));
    return sequence;
  }

  close(life: Life): Promise<void> {
    return this.scheduler.run(life.log.close());
  }

  /** Lets spares be made and segments be given back. */
  async settle(): Promise<void> {
    await this.scheduler.runFor(500);
  }
}

/** Appends an entry whose payload is `length` times the same byte; false when it was refused. */
export function append(log: Log, replicaId: number, index: number, length = 100, group = replicaId): boolean {
  const at = log.reserveEntry(group, replicaId, 1, index, 1000 + index, 1, length);
  if (at < 0) return false;
  log.bytes.fill(index & 0xff, at, at + length);
  return true;
}

export function indexes(entries: readonly RecoveredEntry[]): number[] {
  return entries.map((entry) => entry.index);
}

/** Takes all that is free away, as another program does that fills the disk. */
export function fillDisk(world: World): void {
  let used = 0;
  for (const path of world.disk.paths()) {
    const file = world.disk.blocking.open(path, 'read');
    used += file.size();
    file.close();
  }
  world.disk.capacityBytes = used;
}

export function upTo(last: number): number[] {
  return Array.from({ length: last }, (_, i) => i + 1);
}

export function readFile(disk: SimDisk, path: string): Uint8Array {
  const file = disk.blocking.open(path, 'read');
  const bytes = new Uint8Array(file.size());
  file.read(bytes, 0);
  file.close();
  return bytes;
}

export function writeFile(disk: SimDisk, path: string, bytes: Uint8Array): void {
  if (disk.blocking.exists(path)) disk.blocking.remove(path);
  const file = disk.blocking.open(path, 'create');
  file.write(bytes, 0);
  file.sync();
  file.close();
  disk.blocking.syncDirectory(DIRECTORY);
}

/** So many seeds, or CAIRN_TEST_SEEDS, from CAIRN_TEST_FIRST_SEED or 1 on. */
export function testSeeds(count: number): number[] {
  const first = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);
  return Array.from({ length: Number(process.env['CAIRN_TEST_SEEDS'] ?? count) }, (_, i) => first + i);
}
