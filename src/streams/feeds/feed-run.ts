// Delivers one version of one feed, on the job owner.
//
// One batch is in flight at a time. It is resent with the same bytes until the sink confirms it or a user skips it.
// Only then does the position advance (rule feeds-skip-nothing). Each run has its own watch, connection and retry
// delays, so a slow or unreachable sink delays only its own feed.
import { errorOrThrow, type CairnError } from '../../base/errors.ts';
import type { FailedBatchJson } from '../../base/feed-json.ts';
import type { Revision } from '../../base/times.ts';
import { crc32c } from '../../encoding/codec/crc32c.ts';
import { backOffMs, succeedsWithin } from '../../ports/backoff.ts';
import { SinkError, type MessageSink } from '../../ports/sink.ts';
import { BatchReader } from './batch-reader.ts';
import type { Batch } from './batches.ts';
import { positionOf, type Checkpoint, type Position } from './checkpoints.ts';
import type { Feed, Halt } from './definition.ts';
import { isDenial, readRefusal } from './rights.ts';
import type { FeedCounters } from './status.ts';
import { ConsumerRun, type BatchSource } from '../../database/watch/consumer-run.ts';
import type { FeedsContext } from './context.ts';
import { FileSender } from './sinks/file-sender.ts';

/** A sink of any type. */
interface Sender extends Pick<MessageSink, 'prepare'> {
  /** Makes one attempt to send the changes in (from, to]. Rejects with a SinkError. */
  send(body: Uint8Array, from: Revision, to: Revision, revisions: readonly Revision[]): Promise<void>;
  /** Called if the feed has no change in (from, to]. Rejects with a SinkError if the sink has a change in that span. */
  checkUnchanged?(from: Revision, to: Revision): Promise<void>;
  /** Aborts the attempt that is under way. */
  close(): void;
}

export interface FeedRunOptions extends FeedsContext {
  readonly countersOf: (feed: Feed) => FeedCounters;
}

/**
 * The watch is closed after this many consecutive failures, or before a delay of this many times the first retry delay.
 */
const LONG_OUTAGE_RETRIES = 3;
const MAX_ERROR_CHARACTERS = 500;

export class FeedRun {
  readonly feed: Feed;
  /** Resolves when no batch is under way any more, after `stop` or a halt. */
  readonly ended: Promise<void>;
  /** The error that no retry can fix, if one has ended the run. */
  fatal: CairnError | null = null;
  /** True if the sink has confirmed every change that the watch has delivered. */
  isIdle = false;
  readonly #options: FeedRunOptions;
  readonly #sender: Sender;
  readonly #counters: FeedCounters;
  readonly #loop: ConsumerRun<Batch>;
  #position: Position;
  #error: string | null = null;
  #failures = 0;
  /** Describes the pending batch from its first failure at the sink on. */
  #failedBatch: FailedBatchJson | null = null;

  /** `before` is the feed's previous run on this node, whose position may be ahead of the stored checkpoint. */
  constructor(options: FeedRunOptions, feed: Feed, stored: readonly Checkpoint[] | undefined, before?: FeedRun) {
    this.#options = options;
    this.feed = feed;
    this.#sender = openSender(options, feed);
    this.#counters = options.countersOf(feed);
    this.#position = positionOf(feed, stored, before && [before.checkpoint]);
    this.#loop = new ConsumerRun(options.clock, {
      open: () => this.#open(),
      deliver: (batch) => this.#deliver(batch),
      onFailure: (error, batch) => this.#failed(errorOrThrow(error), batch),
    });
    this.ended = this.#continueAfter(before).then(() => this.#loop.run());
  }

  get checkpoint(): Checkpoint {
    const { name, id, run } = this.feed;
    return { name, id, run, position: this.#position, error: this.#loop.isStopped ? null : this.#error };
  }

  /** The halt to store in the feed's definition after a fatal error, or null. */
  get halt(): Halt | null {
    return this.fatal && haltFor(this.fatal, this.feed, this.#position);
  }

  get failedBatch(): FailedBatchJson | null {
    return this.#loop.isStopped ? null : this.#failedBatch;
  }

  /** Advances past the failed batch as if the sink had confirmed it. Returns false if that batch has another id. */
  skip(batchId: string): boolean {
    if (this.failedBatch?.id !== batchId) return false;
    this.#options.logger.warn(
      this.#logFields,
      'a user has skipped a batch of the feed, so its changes will not be delivered',
    );
    this.#counters.skipped += this.failedBatch.changes;
    this.#advancePast(this.#loop.pending!);
    this.#loop.skip();
    return true;
  }

  /** The sink gets `graceMs` to confirm the batch in flight, so that the batch need not be sent again. */
  stop(graceMs = 0): void {
    const wasStopped = this.#loop.isStopped;
    this.#loop.stop();
    if (graceMs === 0) this.#sender.close();
    else if (!wasStopped)
      void succeedsWithin(this.#options.clock, this.ended, graceMs).then(() => this.#sender.close());
  }

  /** Returns why the feed may not deliver now, or null. */
  refusal(): CairnError | null {
    const { settings, access } = this.#options;
    // The role is checked here, because the job of a fenced source stops only at its next tick.
    return settings.role.changeRefusal('a feed') ?? readRefusal(access.known, this.feed);
  }

  /** Ends the run if its user has lost the right to read, even during a long retry delay. */
  checkRights(): void {
    const refusal = this.#loop.isStopped ? null : this.refusal();
    if (refusal !== null && isDenial(refusal)) this.end(refusal);
  }

  /** Ends the run with an error that no retry can fix. */
  end(fatal: CairnError): void {
    this.fatal ??= fatal;
    this.stop();
  }

  async #continueAfter(before: FeedRun | undefined): Promise<void> {
    if (before === undefined) return;
    await before.ended;
    this.#position = positionOf(this.feed, [this.checkpoint], [before.checkpoint]);
  }

  #open(): BatchSource<Batch> {
    const reader = new BatchReader(this.#options, this.feed, this.#position, (body) => this.#sender.prepare?.(body));
    const next = async (): Promise<Batch | null> => {
      const batch = await reader.next();
      if (batch?.body === null)
        await this.#sender.checkUnchanged?.(batch.position.batchRevision, batch.position.revision);
      return batch;
    };
    return { next, close: () => reader.close() };
  }

  async #deliver(batch: Batch): Promise<void> {
    const { jobHold } = this.#options.settings.role;
    const { body, position, revisions } = batch;
    if (body === null) return this.#confirmed(batch);
    this.isIdle = false;
    if (jobHold.isPossible) await jobHold.pass(this.#failures > 0);
    if (this.#loop.isStopped || this.#loop.pending !== batch) return;
    const refusal = this.refusal();
    if (refusal !== null) throw refusal;
    await this.#sender.send(body, this.#position.batchRevision, position.batchRevision, revisions);
    this.#counters.batches++;
    this.#counters.changes += revisions.length;
    this.#counters.bytes += body.length;
    this.#confirmed(batch);
  }

  #confirmed(batch: Batch): void {
    if (this.#failures > 0) this.#options.logger.info({ feed: this.feed.name }, 'the feed is delivering again');
    this.#advancePast(batch);
  }

  #advancePast({ position, body }: Batch): void {
    this.#position = position;
    this.isIdle = body === null;
    this.#failedBatch = null;
    this.#failures = 0;
    this.#error = null;
  }

  /** Ends the run, or returns the delay before the next attempt. `batch` is null if the watch has failed. */
  #failed(error: CairnError, batch: Batch | null): number {
    // A user may have skipped the batch during this attempt.
    if (this.#loop.isStopped || this.#loop.pending !== batch) return 0;
    const { random, logger, tuning } = this.#options;
    this.#counters.failures++;
    this.isIdle = false;
    if (haltFor(error, this.feed, this.#position) !== null) {
      this.end(error);
      return 0;
    }
    const reason = error.message.slice(0, MAX_ERROR_CHARACTERS);
    const isFirstAtSink = batch !== null && error instanceof SinkError && this.#failedBatch === null;
    if (isFirstAtSink) this.#failedBatch = describeBatch(batch);
    if (this.#failures++ === 0 || isFirstAtSink) {
      logger.warn({ ...this.#logFields, reason }, 'the feed failed to deliver, and will retry');
    }
    this.#error = reason;
    // Jitter shortens the delay by up to half, so the base delay is doubled.
    const ownMs = backOffMs(random, 2 * tuning.firstRetryMs, tuning.lastRetryMs, this.#failures);
    const pauseMs = Math.max(ownMs, (error instanceof SinkError && error.retryAfterMs) || 0);
    // A long outage closes the watch, which keeps recent changes in memory and may pin history without a limit. The
    // watch stays open if the batch ends among the expiries of one revision, because a new watch would repeat them.
    const isLong = this.#failures >= LONG_OUTAGE_RETRIES || pauseMs > LONG_OUTAGE_RETRIES * 2 * tuning.firstRetryMs;
    if (isLong && batch?.splitsRevision === false) this.#loop.closeSource();
    return pauseMs;
  }

  /** Omits the keys, because readers of the log may lack the right to read them. */
  get #logFields(): Record<string, unknown> {
    const { id, firstRevision, lastRevision, changes } = this.#failedBatch ?? {};
    return { feed: this.feed.name, batch: id, firstRevision, lastRevision, changes };
  }
}

function openSender({ sinks, clusterId }: FeedsContext, feed: Feed): Sender {
  const { name, sink } = feed;
  return sink.type === 'files' ? new FileSender(sinks, sink, { clusterId, feed: name }, feed) : sinks.open(sink);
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

/** Returns the state in which this error leaves the feed, or null if a retry may help. */
function haltFor(error: CairnError, feed: Feed, { revision }: Position): Halt | null {
  const paused = (text: string): Halt => ({ state: 'paused', error: text.slice(0, MAX_ERROR_CHARACTERS) });
  if (error instanceof SinkError) return error.isGone ? paused(error.message) : null;
  if (isDenial(error) || error.code === 'too_large') return paused(error.message);
  if (error.code === 'history_gone') return lostAt(feed, revision);
  if (error.code !== 'query_too_slow') return null;
  // The original error is not shown, because it names a key that readers of the status may lack the right to see.
  const remedy =
    'a watch with the same filter reports the key of that value; change or delete that value, ' +
    `then ${newRunRemedy(feed)}`;
  return paused(`the filter needs too many steps for a value from revision ${revision} on: ${remedy}`);
}

export function lostAt(feed: Feed, revision: Revision): Halt {
  return { state: 'lost', error: `the history after revision ${revision} is gone; ${newRunRemedy(feed)}` };
}

/** Says how the sink gets the current keys after a gap. Files take no initial state. */
function newRunRemedy({ name, sink }: Feed): string {
  if (sink.type !== 'files') return `send all keys again with \`cairn feed resume ${name} --initial\``;
  return `run \`cairn feed resume ${name} --since now\`, and copy the keys with \`cairn export\``;
}
