// A write deletes the expiry row of the value that it replaces. But a put never waits for the disk, so it cannot know
// the row of a value that is not in memory. If sessions last for a month, such rows would pile up for a month.
//
// So after such a *blind renewal*, the leader reads the replaced version in the background, and deletes the rows of
// many renewals in one entry. Only disk space depends on this: a row that is missed reports no expiry, and expires by
// itself.

import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { REVISIONS_PER_MS, type Revision } from '../../base/times.ts';
import { sleep } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';
import { DiskError } from '../../ports/disk.ts';
import { nextTurn } from '../../ports/slice.ts';
import type { GroupHost } from '../../replication/groups/group-host.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import { recordExpiresAt } from '../../storage/lsm/record.ts';
import { EXPIRIES, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import type { Done, Outcome } from '../commands/command.ts';
import { EXPIRY_KEY_BYTES, readExpiryKey, writeExpiryKey } from '../commands/expiry-rows.ts';
import { copyKey, keyName, systemKey, type Key } from '../commands/key.ts';
import { Step, type Evaluation } from './step.ts';

/** The rows of shorter ttls take less space than the history of their values, so they are not worth a disk read. */
const MIN_TTL_MS = 3_600_000;
/** Beside a larger value, a row is not worth reading that value again. */
const MAX_RECORD_BYTES = 16 << 10;
/** Further renewals keep their rows. */
const MAX_QUEUED_BYTES = 4 << 20;
const RENEWAL_OVERHEAD_BYTES = 256;
const GATHER_MS = 100;
const CONCURRENT_READS = 64;
const MAX_ROWS_PER_ENTRY = 1024;

export interface ExpiryCleanupOptions {
  readonly host: Pick<GroupHost, 'groups' | 'proposing' | 'refusalFor'>;
  readonly engine: Engine;
  readonly clock: Clock;
  readonly tuning?: { readonly minCleanedTtlMs?: number };
}

type Execute = (partition: number, step: Step) => Promise<Outcome>;

interface Renewal {
  readonly key: Key;
  readonly revision: Revision;
}

/** Whether to read a replaced version for its expiry row. The new version's ttl and size serve as estimates. */
export function isWorthCleaning(ttl: Revision, recordBytes: number, minTtlMs: number = MIN_TTL_MS): boolean {
  return ttl >= minTtlMs * REVISIONS_PER_MS && recordBytes <= MAX_RECORD_BYTES;
}

export class ExpiryCleanup {
  readonly #options: ExpiryCleanupOptions;
  readonly #execute: Execute;
  readonly #queue: Renewal[] = [];
  #queuedBytes = 0;
  #isRunning = false;

  constructor(options: ExpiryCleanupOptions, execute: Execute) {
    this.#options = options;
    this.#execute = execute;
  }

  /** Wraps the callback of a write at `revision`, which has not found these keys in memory. */
  after(keys: readonly Key[], revision: Revision, done: Done): Done {
    const ownKeys = keys.map(copyKey);
    return (outcome) => {
      for (const key of outcome instanceof CairnError ? [] : ownKeys) {
        if (this.#queuedBytes >= MAX_QUEUED_BYTES || !this.#isWorthReading(key, revision)) continue;
        this.#queuedBytes += bytesOf(key);
        this.#queue.push({ key, revision });
      }
      if (!this.#isRunning) void this.#run();
      done(outcome);
    };
  }

  /** The write may have skipped the key, so only its applied version counts (rule live-values-keep-expiry-rows). */
  #isWorthReading({ bytes, hash, partition }: Key, revision: Revision): boolean {
    const { host, engine, tuning } = this.#options;
    const space = spaceOf(host.groups[partition]!.replicaId, USER_DATA);
    if (!engine.lookupMemtables(space, bytes, 0, bytes.length, hash, revision)) return false;
    const { hit } = engine;
    const ttl = recordExpiresAt(hit.bytes, hit.start) - revision;
    return hit.revision === revision && isWorthCleaning(ttl, hit.length, tuning?.minCleanedTtlMs);
  }

  async #run(): Promise<void> {
    const { clock, host } = this.#options;
    this.#isRunning = true;
    while (this.#queue.length > 0) {
      await (this.#queue.length < MAX_ROWS_PER_ENTRY ? sleep(clock, GATHER_MS) : nextTurn(clock));
      while (host.proposing.refusal()?.code === 'overloaded') await sleep(clock, GATHER_MS);
      const renewals = this.#queue.splice(0, MAX_ROWS_PER_ENTRY);
      for (const { key } of renewals) this.#queuedBytes -= bytesOf(key);
      const byPartition = Map.groupBy(await this.#staleRowsOf(renewals), (row) => readExpiryKey(row, 0).partition);
      // A step that is rejected leaves its rows behind. A partition that cannot commit must not delay the others.
      for (const [partition, rows] of byPartition) void this.#execute(partition, new DeleteExpiryRows(rows));
    }
    this.#isRunning = false;
  }

  /** Empties `renewals`. A transaction may name a key twice, but the result has each row once. */
  async #staleRowsOf(renewals: Renewal[]): Promise<Uint8Array[]> {
    const rows = new Map<string, Uint8Array>();
    const readOn = async (): Promise<void> => {
      while (renewals.length > 0) {
        const row = await this.#staleRowOf(renewals.pop()!).catch(unreadable);
        if (row !== null) rows.set(keyName(row), row);
      }
    };
    await Promise.all(Array.from({ length: Math.min(CONCURRENT_READS, renewals.length) }, readOn));
    return [...rows.values()];
  }

  async #staleRowOf({ key, revision }: Renewal): Promise<Uint8Array | null> {
    const { host, engine } = this.#options;
    const group = host.groups[key.partition]!;
    if (host.refusalFor(group) !== null) return null;
    const space = spaceOf(group.replicaId, USER_DATA);
    const replaced = await engine.read(space, key.bytes, key.hash, revision - 1);
    const expiresAt = replaced === null ? 0 : recordExpiresAt(replaced.record, 0);
    if (expiresAt <= revision) return null;
    const row = new Uint8Array(EXPIRY_KEY_BYTES);
    writeExpiryKey(row, key, expiresAt, replaced!.revision);
    return row;
  }
}

class DeleteExpiryRows extends Step {
  /** The rows belong to users' keys, so a source that has become a mirror rejects the step. */
  override readonly changesUserKeys = true;
  readonly #expiryKeys: readonly Uint8Array[];

  constructor(expiryKeys: readonly Uint8Array[]) {
    super();
    this.#expiryKeys = expiryKeys;
  }

  evaluate({ rows, revision }: Evaluation): Outcome {
    for (const key of this.#expiryKeys) {
      if (readExpiryKey(key, 0).expiry > revision) rows.delete(EXPIRIES, systemKey(key));
    }
    return { revision };
  }
}

function bytesOf(key: Key): number {
  return RENEWAL_OVERHEAD_BYTES + key.bytes.length;
}

/** The engine reports a damaged table by itself. */
function unreadable(error: unknown): null {
  if (!(error instanceof DiskError)) errorOrThrow(error);
  return null;
}
