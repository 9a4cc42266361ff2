// Damage in a table that nobody reads stays unnoticed, until the other replicas are damaged too. The scrub therefore
// verifies all tables in passes of one week (rule scrub-reaches-every-table).
//
// A pass visits the tables that exist at its start, from the highest file number down. The next table is due when the
// pass has a larger share of its bytes left than of its week. Tables that compactions replace meanwhile cost nothing.
// The position is stored after each table, so a restart continues the pass. The file is only a hint: if it is missing
// or invalid, a new pass begins.

import { errorMessage } from '../../../base/error-message.ts';
import type { Logger } from '../../../base/logger.ts';
import { encodeCheckedJson, readCheckedJson } from '../../../encoding/codec/checked-json.ts';
import type { Clock, Timer } from '../../../ports/clock.ts';
import type { Disk } from '../../../ports/disk.ts';
import { writeNewFile } from '../../../ports/file-io.ts';
import type { TableDamage } from '../../../storage/engine/damage/table-damage.ts';
import type { MetadataCheck } from './metadata-check.ts';

const SCRUB_FILE = 'scrub.json';
const WEEK_MS = 7 * 24 * 3_600_000;
/** The scrub looks for a due table this many times in a pass: every 10 minutes. */
const CHECKS_PER_PASS = 1008;
/** The metadata is small, and its damage can be repaired only until the process ends. */
const METADATA_INTERVAL_MS = 10 * 60_000;
/** A scrub that has fallen behind catches up at 8 MB/s. */
const MAX_BYTES_PER_MS = 8000;

interface ScrubState {
  readonly startedAtMs: number;
  readonly totalBytes: number;
  /** The pass still has to verify the tables below this file number. 0 once the pass has ended. */
  readonly belowFileNumber: number;
  /** Tables of this pass that an error other than damage kept from being verified. */
  readonly skippedTables: number;
  /** When all tables were last verified, or 0. */
  readonly verifiedAtMs: number;
  /** The engine forgets a damaged block at a restart, so these tables are verified again at the start. */
  readonly damagedFileNumbers: readonly number[];
}

const FIRST_STATE: ScrubState = {
  startedAtMs: 0,
  totalBytes: 0,
  belowFileNumber: 0,
  skippedTables: 0,
  verifiedAtMs: 0,
  damagedFileNumbers: [],
};

export interface ScrubOptions {
  readonly damage: Pick<TableDamage, 'tables' | 'liveTables' | 'verify' | 'onChange'>;
  readonly metadata: Pick<MetadataCheck, 'tryRun' | 'refresh'>;
  readonly disk: Disk;
  readonly dataDir: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly passMs?: number | undefined;
}

export class Scrub {
  readonly #options: ScrubOptions;
  readonly #path: string;
  readonly #passMs: number;
  #state: ScrubState;
  #saved: Promise<void> = Promise.resolve();
  #metadataCheckedAtMs: number;
  #timer: Timer | null = null;
  #isClosed = false;

  constructor(options: ScrubOptions) {
    this.#options = options;
    this.#path = `${options.dataDir}/${SCRUB_FILE}`;
    this.#passMs = options.passMs ?? WEEK_MS;
    this.#state = readState(options.disk, this.#path);
    this.#metadataCheckedAtMs = options.clock.monotonicMs();
  }

  get verifiedAtMs(): number {
    return this.#state.verifiedAtMs;
  }

  async start(): Promise<void> {
    for (const fileNumber of this.#state.damagedFileNumbers) await this.#verify(fileNumber);
    this.#rememberDamage();
    this.#options.damage.onChange(() => this.#rememberDamage());
    this.#schedule();
  }

  /** Records that all tables have just been verified. */
  markVerified(): void {
    this.#update({ verifiedAtMs: this.#options.clock.wallMs() });
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    return this.#saved;
  }

  #schedule(delayMs = this.#passMs / CHECKS_PER_PASS): void {
    if (!this.#isClosed) this.#timer = this.#options.clock.setTimer(delayMs, () => void this.#step());
  }

  async #step(): Promise<void> {
    const nowMs = this.#options.clock.wallMs();
    // A wall clock that was set back must not suspend the scrub.
    if (nowMs < this.#state.startedAtMs) this.#update({ startedAtMs: nowMs });
    const isPassDue = this.#state.belowFileNumber === 0 && nowMs >= this.#state.startedAtMs + this.#passMs;
    this.#checkMetadataIfDue(isPassDue);
    if (isPassDue) this.#beginPass(nowMs);
    const { startedAtMs, totalBytes, belowFileNumber, skippedTables } = this.#state;
    if (belowFileNumber === 0) return this.#schedule();

    const left = this.#tablesBelow(belowFileNumber);
    const [next] = left;
    if (next === undefined) {
      this.#update({ belowFileNumber: 0, ...(skippedTables === 0 && { verifiedAtMs: nowMs }) });
      return this.#schedule();
    }
    const shareOfTimeLeft = 1 - (nowMs - startedAtMs) / this.#passMs;
    if (totalTableBytes(left) < totalBytes * shareOfTimeLeft) return this.#schedule();

    const isVerified = await this.#verify(next.fileNumber);
    this.#update({ belowFileNumber: next.fileNumber, skippedTables: skippedTables + (isVerified ? 0 : 1) });
    await this.#saved;
    this.#schedule(next.sizeBytes / MAX_BYTES_PER_MS);
  }

  /** Between two passes, the steps are as far apart as the checks. So each pass begins with a refresh. */
  #checkMetadataIfDue(isPassDue: boolean): void {
    const { clock, metadata } = this.#options;
    // A timer may fire a little early, which must not double the interval.
    if (clock.monotonicMs() - this.#metadataCheckedAtMs < 0.99 * METADATA_INTERVAL_MS) return;
    this.#metadataCheckedAtMs = clock.monotonicMs();
    void (isPassDue ? metadata.refresh() : metadata.tryRun());
  }

  #beginPass(startedAtMs: number): void {
    const tables = this.#tablesBelow(Infinity);
    const belowFileNumber = (tables[0]?.fileNumber ?? 0) + 1;
    this.#update({ startedAtMs, totalBytes: totalTableBytes(tables), belowFileNumber, skippedTables: 0 });
  }

  /** The newest table comes first. */
  #tablesBelow(limit: number): ReturnType<TableDamage['liveTables']> {
    const tables = this.#options.damage.liveTables().filter(({ fileNumber }) => fileNumber < limit);
    return tables.sort((a, b) => b.fileNumber - a.fileNumber);
  }

  /** Returns false if the table could not be checked. The engine logs any damage, and starts the repair. */
  async #verify(fileNumber: number): Promise<boolean> {
    const { damage, logger } = this.#options;
    try {
      await damage.verify(fileNumber);
      return true;
    } catch (error) {
      if (!this.#isClosed)
        logger.warn(
          { fileNumber, reason: errorMessage(error) },
          'the background check for damage could not verify a table, and has skipped it',
        );
      return false;
    }
  }

  #rememberDamage(): void {
    const damagedFileNumbers = this.#options.damage.tables.map(({ fileNumber }) => fileNumber);
    if (damagedFileNumbers.join() !== this.#state.damagedFileNumbers.join()) this.#update({ damagedFileNumbers });
  }

  #update(change: Partial<ScrubState>): void {
    if (this.#isClosed) return;
    this.#state = { ...this.#state, ...change };
    this.#saved = this.#saved.then(() => this.#save());
  }

  /** The directory is not synced: if a crash undoes the rename, the scrub only repeats some work. */
  async #save(): Promise<void> {
    const { disk, logger } = this.#options;
    const temporaryPath = `${this.#path}.new`;
    try {
      if (await disk.exists(temporaryPath)) await disk.remove(temporaryPath);
      await writeNewFile(disk, temporaryPath, encodeCheckedJson(this.#state));
      await disk.rename(temporaryPath, this.#path);
    } catch (error) {
      logger.warn(
        { reason: errorMessage(error) },
        'the background check for damage could not save its progress, and may repeat some tables after a restart',
      );
    }
  }
}

export function totalTableBytes(tables: readonly { readonly sizeBytes: number }[]): number {
  return tables.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

function readState({ blocking }: Disk, path: string): ScrubState {
  try {
    return (readCheckedJson(blocking, path) as ScrubState | null) ?? FIRST_STATE;
  } catch {
    return FIRST_STATE;
  }
}
