// Delivers one version of one feed, on the owner of the job.
//
// One batch is under way at a time. It is sent again, with the same bytes, until the sink confirms
// it or a user skips it. Only then does the position pass it (rule feeds-skip-nothing). Each run has
// its own watch, connection and pauses, so a sink that is slow or dead delays only its own feed.
import { errorOrThrow, type CairnError } from '../../base/errors.js';
import type { FailedBatchJson } from '../../base/feed-json.js';
import type { Logger } from '../../base/logger.js';
import type { Revision } from '../../base/times.js';
import type { JobHold } from '../../replication/cluster/mirror-role.js';
import { crc32c } from '../../encoding/codec/crc32c.js';
import { backOffMs, succeedsWithin } from '../../ports/backoff.js';
import type { Random } from '../../ports/random.js';
import { SinkError, type MessageSink } from '../../ports/sink.js';
import { BatchReader, type BatchReaderOptions } from './batch-reader.js';
import type { Batch } from './batches.js';
import { positionOf, type Checkpoint, type Position } from './checkpoints.js';
import type { Feed, Halt } from './definition.js';
import { isDenial } from './rights.js';
import type { FeedCounters } from './status.js';

/** A sink of any type. */
export interface Sender extends Pick<MessageSink, 'prepare'> {
  /** One attempt. The body has the changes above `from` up to `to`. Rejects with a SinkError. */
  send(body: Uint8Array, from: Revision, to: Revision, revisions: readonly Revision[]): Promise<void>;
  /** The feed has no change above `from` up to `to`. Rejects with a SinkError if the sink has one. */
  checkUnchanged?(from: Revision, to: Revision): Promise<void>;
  /** Aborts the attempt that is under way. */
  close(): void;
}

export interface FeedRunOptions extends BatchReaderOptions {
  readonly openSender: (feed: Feed) => Sender;
  /** Why the feed's user may not read now, or null. */
  readonly refusal: (feed: Feed) => CairnError | null;
  readonly jobHold: JobHold;
  readonly countersOf: (feed: Feed) => FeedCounters;
  readonly random: Random;
  readonly logger: Logger;
}

/** After so many failures in a row, or before a pause of so many shortest ones, the watch is closed. */
const PATIENCE = 3;
const MAX_ERROR_CHARACTERS = 500;

export class FeedRun {
  readonly feed: Feed;
  /** Resolves when no batch is under way any more, after `stop` or a halt. */
  readonly ended: Promise<void>;
  /** The error that no retry can mend, if one has ended the run. */
  fatal: CairnError | null = null;
  /** The sink has confirmed all that the watch has found. */
  isIdle = false;
  readonly #options: FeedRunOptions;
  readonly #sender: Sender;
  readonly #counters: FeedCounters;
  #position: Position;
  #reader: BatchReader | null = null;
  #error: string | null = null;
  #failures = 0;
  /** The batch that the position has to pass next, while it is being delivered. */
  #pending: Batch | null = null;
  /** Describes the pending batch from its first failure at the sink on. */
  #failedBatch: FailedBatchJson | null = null;
  #isStopped = false;
  #endPause: (() => void) | null = null;

  /** `before` is the stopped run of the same feed on this node, which may have got further. */
  constructor(options: FeedRunOptions, feed: Feed, stored: readonly Checkpoint[] | undefined, before?: FeedRun) {
    this.#options = options;
    this.feed = feed;
    this.#sender = options.openSender(feed);
    this.#counters = options.countersOf(feed);
    this.#position = positionOf(feed, stored, before && [before.checkpoint]);
    this.ended = this.#follow(before).then(() => this.#run());
  }

  get checkpoint(): Checkpoint {
    const { name, id, run } = this.feed;
    return { name, id, run, position: this.#position, error: this.#isStopped ? null : this.#error };
  }

  /** What the definition has to say after `fatal`. */
  get halt(): Halt | null {
    return this.fatal && haltFor(this.fatal, this.feed, this.#position);
  }

  get failedBatch(): FailedBatchJson | null {
    return this.#isStopped ? null : this.#failedBatch;
  }

  /** Passes the failed batch as if the sink had confirmed it. Returns false if that batch has another id. */
  skip(batchId: string): boolean {
    if (this.failedBatch?.id !== batchId) return false;
    this.#options.logger.warn(this.#logFields, 'a user has skipped a batch of the feed');
    this.#counters.skipped += this.failedBatch.changes;
    this.#pass(this.#pending!);
    this.#endPause?.();
    return true;
  }

  /** A batch that is under way has `graceMs` to be confirmed, which saves its repetition. */
  stop(graceMs = 0): void {
    const wasStopped = this.#isStopped;
    this.#isStopped = true;
    this.#closeReader();
    this.#endPause?.();
    if (graceMs === 0) this.#sender.close();
    else if (!wasStopped)
      void succeedsWithin(this.#options.clock, this.ended, graceMs).then(() => this.#sender.close());
  }

  /** Ends a run whose user has lost the right to read, also amid a long pause. */
  checkRights(): void {
    const refusal = this.#isStopped ? null : this.#options.refusal(this.feed);
    if (refusal !== null && isDenial(refusal)) this.end(refusal);
  }

  /** Ends the run with an error that no retry can mend. */
  end(fatal: CairnError): void {
    this.fatal ??= fatal;
    this.stop();
  }

  async #follow(before: FeedRun | undefined): Promise<void> {
    if (before === undefined) return;
    await before.ended;
    this.#position = positionOf(this.feed, [this.checkpoint], [before.checkpoint]);
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      let batch: Batch | null;
      try {
        this.#reader ??= new BatchReader(this.#options, this.feed, this.#position, (body) =>
          this.#sender.prepare?.(body),
        );
        batch = await this.#reader.next();
        if (batch?.body === null)
          await this.#sender.checkUnchanged?.(batch.position.batchRevision, batch.position.revision);
      } catch (error) {
        this.#closeReader();
        await this.#failed(errorOrThrow(error), null);
        continue;
      }
      if (batch === null) continue;
      if (batch.body === null) this.#confirmed(batch);
      else await this.#deliver(batch, batch.body);
    }
  }

  async #deliver(batch: Batch, body: Uint8Array): Promise<void> {
    const from = this.#position.batchRevision;
    this.isIdle = false;
    this.#pending = batch;
    while (!this.#isStopped && this.#pending === batch) {
      try {
        const { jobHold } = this.#options;
        if (jobHold.isPossible) await jobHold.pass(this.#failures > 0);
        if (this.#isStopped || this.#pending !== batch) return;
        const refusal = this.#options.refusal(this.feed);
        if (refusal !== null) throw refusal;
        await this.#sender.send(body, from, batch.position.batchRevision, batch.revisions);
        this.#counters.batches++;
        this.#counters.changes += batch.revisions.length;
        this.#counters.bytes += body.length;
        return this.#confirmed(batch);
      } catch (error) {
        const failure = errorOrThrow(error);
        // A user may have skipped the batch during this attempt.
        if (this.#pending === batch) await this.#failed(failure, batch);
      }
    }
  }

  #confirmed(batch: Batch): void {
    if (this.#failures > 0) this.#options.logger.info({ feed: this.feed.name }, 'the feed delivers again');
    this.#pass(batch);
  }

  #pass({ position, body }: Batch): void {
    this.#position = position;
    this.isIdle = body === null;
    this.#pending = this.#failedBatch = null;
    this.#failures = 0;
    this.#error = null;
  }

  /** Ends the run, or waits until the next attempt. `batch` is null if the watch has failed. */
  async #failed(error: CairnError, batch: Batch | null): Promise<void> {
    if (this.#isStopped) return;
    const { random, logger, tuning } = this.#options;
    this.#counters.failures++;
    this.isIdle = false;
    if (haltFor(error, this.feed, this.#position) !== null) return this.end(error);
    const reason = error.message.slice(0, MAX_ERROR_CHARACTERS);
    const isFirstAtSink = batch !== null && error instanceof SinkError && this.#failedBatch === null;
    if (isFirstAtSink) this.#failedBatch = describeBatch(batch);
    if (this.#failures++ === 0 || isFirstAtSink) {
      logger.warn({ ...this.#logFields, reason }, 'the feed can not deliver, and retries');
    }
    this.#error = reason;
    // The jitter takes up to a half.
    const ownMs = backOffMs(random, 2 * tuning.firstRetryMs, tuning.lastRetryMs, this.#failures);
    const pauseMs = Math.max(ownMs, (error instanceof SinkError && error.retryAfterMs) || 0);
    // An open watch keeps recent changes in memory, and its state scan pins the history without a
    // limit. But a new watch would repeat the expiries of an instant from their begin.
    const isLong = this.#failures >= PATIENCE || pauseMs > PATIENCE * 2 * tuning.firstRetryMs;
    if (isLong && batch?.isAmid === false) this.#closeReader();
    await this.#pause(pauseMs);
  }

  /** The log has no keys, because its readers need no right to them. */
  get #logFields(): Record<string, unknown> {
    const { id, firstRevision, lastRevision, changes } = this.#failedBatch ?? {};
    return { feed: this.feed.name, batch: id, firstRevision, lastRevision, changes };
  }

  #pause(pauseMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#options.clock.setTimer(pauseMs, resolve);
      this.#endPause = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  #closeReader(): void {
    this.#reader?.close();
    this.#reader = null;
  }
}

/** The id follows from the body, so it stays valid if another owner builds the same batch. */
function describeBatch({ body, revisions, keys, position }: Batch): FailedBatchJson {
  return {
    id: crc32c(body!).toString(16).padStart(8, '0'),
    firstRevision: revisions[0] ?? position.revision,
    lastRevision: revisions.at(-1) ?? position.revision,
    changes: revisions.length,
    bytes: body!.length,
    keys,
  };
}

/** Null if a retry may help. */
function haltFor(error: CairnError, feed: Feed, { revision }: Position): Halt | null {
  const paused = (text: string): Halt => ({ state: 'paused', error: text.slice(0, MAX_ERROR_CHARACTERS) });
  if (error instanceof SinkError) return error.isGone ? paused(error.message) : null;
  if (isDenial(error) || error.code === 'too_large') return paused(error.message);
  if (error.code === 'history_gone') return lostAt(feed, revision);
  if (error.code !== 'query_too_slow') return null;
  // The error names a key, and whoever sees the status need not have the right to read it.
  const remedy = `a watch with the same filter shows its key; change or delete that value, then ${newRunRemedy(feed)}`;
  return paused(`the filter needs too many steps for a value from revision ${revision} on: ${remedy}`);
}

export function lostAt(feed: Feed, revision: Revision): Halt {
  return { state: 'lost', error: `the history behind revision ${revision} is gone; ${newRunRemedy(feed)}` };
}

/** Says how the sink gets the current keys after a gap. Files take no first state. */
function newRunRemedy({ name, sink }: Feed): string {
  if (sink.type !== 'files') return `send all keys again with \`cairn feed resume ${name} --initial\``;
  return `run \`cairn feed resume ${name} --since now\`, and copy the keys with \`cairn export\``;
}
