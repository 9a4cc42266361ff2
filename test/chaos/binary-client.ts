import { tryBatch } from '../../src/client/bulk.ts';
import { CairnClient, ClientError, ConflictError, type WriteOptions } from '../../src/client/index.ts';
import type { Condition, Outcome } from '../../sim/checkers/operation.ts';
import type { BatchEntry, ClusterClient, ScanOutcome, StaleOutcome } from '../../sim/cluster/cluster-client.ts';

const ANSWER_LIMIT_MS = 4000;

/** The product's own client, over the binary protocol, of one node or of several. */
export class BinaryChaosClient implements ClusterClient {
  readonly #client: CairnClient;

  readonly #refused: (reason: string) => void;

  /** `refused` is told why calls fail. */
  constructor(endpoints: readonly string[], refused: (reason: string) => void) {
    this.#refused = refused;
    this.#client = new CairnClient({
      endpoints,
      deadlineMs: ANSWER_LIMIT_MS,
      connectTimeoutMs: 1000,
      maxBackoffMs: 200,
      clientName: 'chaos',
      // With one node each error is reported at once. With several the client tries the next node.
      ...(endpoints.length === 1 ? { maxAttempts: 1 } : {}),
    });
  }

  async put(key: string, value: string, condition: Condition | null): Promise<Outcome> {
    try {
      const { revision } = await this.#client.put(key, value, optionsOf(condition));
      return { kind: 'written', revision };
    } catch (error) {
      return this.#outcomeOfWrite(error);
    }
  }

  async delete(key: string, condition: Condition | null): Promise<Outcome> {
    try {
      const { deleted, revision } = await this.#client.delete(key, optionsOf(condition));
      return deleted ? { kind: 'deleted', revision } : { kind: 'nothing' };
    } catch (error) {
      return this.#outcomeOfWrite(error);
    }
  }

  async get(key: string): Promise<Outcome> {
    try {
      const entry = await this.#client.get<string>(key);
      return entry === null ? { kind: 'absent' } : { kind: 'found', value: entry.value, revision: entry.revision };
    } catch (error) {
      this.#note(error);
      return { kind: 'failed' };
    }
  }

  /** The product's client tells no staleness of an absent key, so that counts as failed. */
  async staleGet(key: string): Promise<StaleOutcome> {
    try {
      const entry = await this.#client.get<string>(key, { consistency: 'stale' });
      if (entry === null) return { kind: 'failed' };
      const { value, revision, stalenessMs = 0 } = entry;
      return { kind: 'found', value, revision, stalenessMs };
    } catch (error) {
      this.#note(error);
      return { kind: 'failed' };
    }
  }

  async batch(entries: readonly BatchEntry[]): Promise<readonly Outcome[]> {
    try {
      const results = await tryBatch(
        this.#client,
        entries.map(({ key, value }) => ({ put: key, value })),
      );
      return results.map((result) =>
        result.error === undefined
          ? { kind: 'written', revision: result.revision }
          : this.#outcomeOfWrite(result.error),
      );
    } catch (error) {
      return entries.map(() => this.#outcomeOfWrite(error));
    }
  }

  /** The product's client does not tell the revision of a range, so scans go by HTTP. */
  scan(): Promise<ScanOutcome> {
    return Promise.resolve({ kind: 'failed' });
  }

  #outcomeOfWrite(error: unknown): Outcome {
    if (error instanceof ConflictError) return { kind: 'conflict', revision: error.currentRevision };
    return { kind: this.#note(error).outcome === 'unknown' ? 'unknown' : 'failed' };
  }

  /** Errors of the client itself are bugs. */
  #note(error: unknown): ClientError {
    if (!(error instanceof ClientError)) throw error;
    this.#refused(error.code);
    return error;
  }
}

function optionsOf(condition: Condition | null): WriteOptions {
  switch (condition?.kind) {
    case undefined:
      return {};
    case 'absent':
      return { ifAbsent: true };
    case 'present':
      return { ifExists: true };
    case 'revision':
      return { ifRevision: condition.revision };
  }
}
