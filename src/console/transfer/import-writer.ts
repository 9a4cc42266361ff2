import { reservedKind } from '../../encoding/import/reserved-keys.ts';
import { clusterNow } from '../api/cluster-time.ts';
import { deleteKey, writeKey } from '../api/keys.ts';
import { ApiError, requestJson } from '../api/request.ts';
import { writeOnce, type Retries } from '../api/write-once.ts';
import type { Entry } from './entry.ts';
import { fileEntries } from './file-entries.ts';
import { fileText } from './file-text.ts';
import { ConsoleLocks } from './import-locks.ts';
import { fitsBatch, isExpiredEntry, withTargetKey, type Destination } from './import-plan.ts';

const CHUNK_KEYS = 1_000;
const CHUNK_LENGTH = 1 << 20;
/** A browser has six connections to a node, and the view needs some for its watches. */
const CONCURRENT_PUTS = 3;
const MAX_ATTEMPTS = 20;

interface BatchResults {
  readonly results: Readonly<Record<string, { readonly error?: Problem }>>;
}

type Problem = { readonly status: number; readonly code: string; readonly detail: string };

/** The second pass of an import (import-plan.ts). */
export class ImportWriter {
  written = 0;
  readonly #onWritten: (written: number) => void;
  readonly #retries: Retries;
  /** The expiring keys of the plan that this import has written. */
  readonly #writtenKeys = new Set<string>();

  /** After `signal` no further request is sent. */
  constructor(onWritten: (written: number) => void, signal: AbortSignal) {
    this.#onWritten = onWritten;
    this.#retries = { maxAttempts: MAX_ATTEMPTS, signal };
  }

  /** Ends at the first chunk with a key that the node refuses. The error names its line. */
  async write(file: Blob, destination: Destination, expiringKeys: ReadonlySet<string>): Promise<void> {
    const chunk = new Map<string, Entry>();
    const locks = new ConsoleLocks();
    let length = 0;
    for await (const found of fileEntries(fileText(file, () => {}))) {
      const entry = withTargetKey(found, destination);
      if (
        (await locks.verdictOf(found, entry)) === 'lock' ||
        entry === null ||
        reservedKind(entry.key, entry.value) !== null
      )
        continue;
      // The keys of a chunk are written in any order. A repeated key starts a new chunk, so that its last line wins.
      if (chunk.has(entry.key) || chunk.size === CHUNK_KEYS || length + entry.value.length > CHUNK_LENGTH) {
        await this.#writeChunk([...chunk.values()]);
        chunk.clear();
        length = 0;
      }
      chunk.set(entry.key, entry);
      if (expiringKeys.has(entry.key) && !isExpiredEntry(entry, clusterNow())) this.#writtenKeys.add(entry.key);
      length += entry.key.length + entry.value.length;
    }
    await this.#writeChunk([...chunk.values()]);
  }

  async #writeChunk(entries: readonly Entry[]): Promise<void> {
    await this.#writeBatch(entries.filter(fitsBatch));
    const waiting = entries.filter((entry) => !fitsBatch(entry));
    const putNext = async (): Promise<void> => {
      try {
        for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) await this.#put(next);
      } finally {
        waiting.length = 0;
      }
    };
    const outcomes = await Promise.allSettled(Array.from({ length: CONCURRENT_PUTS }, putNext));
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
  }

  async #writeBatch(entries: readonly (Entry & { readonly value: string })[]): Promise<void> {
    if (entries.length === 0) return;
    let left = entries;
    // A retry must have the same body. The node then executes only the parts that have failed.
    const body = `{${entries.map(({ key, value }) => `${JSON.stringify(key)}:${value}`).join()}}`;
    try {
      await writeOnce(async (headers) => {
        const { results } = await requestJson<BatchResults>('POST', '/api/v1/kv/batch', { body, headers }).catch(
          resultsOf,
        );
        const failed = left.filter(({ key }) => results[key]!.error !== undefined);
        this.#count(left.length - failed.length);
        left = failed;
        const problem = left[0] && results[left[0].key]!.error;
        if (problem !== undefined) throw new ApiError(problem.status, problem.code, problem.detail, problem);
      }, this.#retries);
    } catch (error) {
      // A value such as 1e400 makes the node reject the whole batch. Bisecting the batch finds that value.
      if (!(error instanceof ApiError) || error.code !== 'invalid_json' || left.length === 1) throw at(left[0]!, error);
      await this.#writeBatch(left.slice(0, left.length >> 1));
      await this.#writeBatch(left.slice(left.length >> 1));
    }
  }

  async #put(entry: Entry): Promise<void> {
    const { key, value, contentType, expiresAtMs } = entry;
    const nowMs = clusterNow();
    const isExpired = isExpiredEntry(entry, nowMs);
    if (isExpired && !this.#writtenKeys.has(key)) return;
    const ttlSeconds = expiresAtMs === null ? entry.ttlSeconds : (expiresAtMs - nowMs) / 1000;
    const body = typeof value === 'string' ? value : new Blob([value]);
    try {
      if (isExpired) return void (await deleteKey(key, undefined, this.#retries));
      await writeKey(key, body, { contentType, ttlSeconds, retries: this.#retries });
      this.#count(1);
    } catch (error) {
      throw at(entry, error);
    }
  }

  #count(keys: number): void {
    this.written += keys;
    this.#onWritten(this.written);
  }
}

/** The error of a batch in which only some keys have failed has the results of all keys. */
function resultsOf(error: unknown): BatchResults {
  if (error instanceof ApiError && 'results' in error.details) return error.details as unknown as BatchResults;
  throw error;
}

function at({ line }: Entry, error: unknown): unknown {
  if (!(error instanceof ApiError)) return error;
  return new ApiError(error.status, error.code, `Line ${line}: ${error.message}`, error.details);
}
