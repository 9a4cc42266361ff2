// Reads the state and the changes after a position, and passes them to the handler. Reading is only as fast as the
// handler, and the position advances only past what the handler has processed (rule triggers-miss-nothing).
//
// Reading a large state can take longer than the history window. If the state were read at one revision, the changes
// since that revision would be gone at the end, and the trigger would restart forever. So the state is read in slices.
// Between two slices the handler gets the changes so far, and the next slice is read at the revision reached.

import { immediateSuccessor } from '../../../base/key-ranges.ts';
import { revisionToMs } from '../../../base/times.ts';
import type { Position, StatePosition } from './checkpoint.ts';
import type { TriggerContext } from './context.ts';
import { isBookkeeping } from './definition.ts';
import type { HandlerCalls, RawChange } from './handler-calls.ts';

/** `hasHandled` is false if the position advanced only because time passed without changes. */
export type OnAdvance = (position: Position, hasHandled: boolean) => void;

export class Delivery {
  readonly #context: TriggerContext;
  readonly #calls: HandlerCalls;
  readonly #signal: AbortSignal;
  readonly #onAdvance: OnAdvance;
  #position: Position;

  constructor(context: TriggerContext, calls: HandlerCalls, from: Position, signal: AbortSignal, onAdvance: OnAdvance) {
    this.#context = context;
    this.#calls = calls;
    this.#position = from;
    this.#signal = signal;
    this.#onAdvance = onAdvance;
  }

  /** Ends only by an error, such as a HistoryGoneError or the reason of the signal. */
  async run(): Promise<void> {
    await this.#resumeState();
    while (this.#position.state !== undefined) {
      await this.#deliverSlice(this.#position.state);
      if (this.#position.state === undefined) continue;
      await this.#deliverChanges(await presentRevision(this.#context, this.#signal));
    }
    await this.#deliverChanges(Infinity);
  }

  async #resumeState(): Promise<void> {
    const { revision, state } = this.#position;
    if (state === undefined) return;
    if (state.reset) {
      await this.#calls.deliver([{ type: 'reset', keyBytes: new Uint8Array(0), revision }], this.#signal);
      this.#advance({ revision, state: { ...state, reset: false } }, true);
    }
    // Otherwise a trigger that moves often would read each slice at the same, ageing revision.
    const now = await presentRevision(this.#context, this.#signal);
    const ageMs = revisionToMs(now) - revisionToMs(revision);
    if (ageMs > this.#context.timings.stateSliceMs) await this.#deliverChanges(now);
  }

  async #deliverSlice(state: StatePosition): Promise<void> {
    const { cairn, clock, definition, timings } = this.#context;
    const { revision } = this.#position;
    const endMs = clock.monotonicMs() + timings.stateSliceMs;
    const pending = new PendingChanges(definition.maxChanges);
    const resumeAt = (key: Uint8Array): Position => ({
      revision,
      state: { ...state, from: Buffer.from(key).toString('base64') },
    });
    const startKey = Buffer.from(state.from, 'base64');
    const items = cairn.rangeRaw({ prefix: definition.prefix, startKey, at: revision, signal: this.#signal });
    // A query can't begin at a key, so the filter of the state runs here.
    for await (const { keyBytes, ...entry } of items) {
      if (!isBookkeeping(keyBytes) && definition.matches(entry)) {
        pending.add({ type: 'state', keyBytes, revision: entry.revision, entry });
      }
      if (pending.overflows) await this.#deliver(pending.takeAllButLast(), resumeAt(keyBytes));
      if (clock.monotonicMs() < endMs) continue;
      await this.#deliver(pending.takeUpTo(Infinity), resumeAt(immediateSuccessor(keyBytes)));
      return;
    }
    await this.#deliver(pending.takeUpTo(Infinity), { revision });
  }

  /** Returns when the handler has had the changes up to `upTo`. */
  async #deliverChanges(upTo: number): Promise<void> {
    const { prefix, filter, maxChanges } = this.#context.definition;
    const pending = new PendingChanges(maxChanges);
    const reaching = (revision: number): Position => ({
      ...this.#position,
      revision: Math.max(revision, this.#position.revision),
    });
    const since = this.#position.revision;
    const events = this.#context.cairn.watchRaw({ prefix, filter, since, progress: true, signal: this.#signal });
    for await (const event of events) {
      if (event.type === 'progress') {
        await this.#deliver(pending.takeUpTo(event.revision), reaching(event.revision));
        if (event.revision >= upTo) return;
      } else if (!isBookkeeping(event.keyBytes)) {
        pending.add(event as RawChange);
      }
      while (pending.overflows) {
        const list = pending.takeWholeRevisions();
        // A watch resumes above a revision, so the position must stay below a revision with undelivered changes.
        const whole = pending.first!.revision - 1;
        await this.#deliver(list, reaching(whole));
      }
    }
  }

  async #deliver(list: readonly RawChange[], next: Position): Promise<void> {
    if (list.length > 0) await this.#calls.deliver(list, this.#signal);
    this.#advance(next, list.length > 0 || next.state !== this.#position.state);
  }

  #advance(position: Position, hasHandled: boolean): void {
    if (!hasHandled && position.revision === this.#position.revision) return;
    this.#position = position;
    this.#onAdvance(position, hasHandled);
  }
}

/** A revision of now, at or below which no key of the prefix can change any more. */
export async function presentRevision({ cairn, definition }: TriggerContext, signal: AbortSignal): Promise<number> {
  const events = cairn.watchRaw({ prefix: definition.prefix, keysOnly: true, progress: true, signal });
  for await (const { type, revision } of events) if (type === 'progress' && revision > 0) return revision;
  throw new Error('the stream of changes that the trigger reads has ended unexpectedly');
}

/** The size limit of a transaction. A larger value is delivered in a list of its own. */
const MAX_LIST_BYTES = 4 << 20;

/** The changes that have arrived and are in no list yet: at most one list and one more change. */
export class PendingChanges {
  readonly #changes: RawChange[] = [];
  readonly #maxChanges: number;
  #bytes = 0;

  constructor(maxChanges: number) {
    this.#maxChanges = maxChanges;
  }

  get first(): RawChange | undefined {
    return this.#changes[0];
  }

  /** True if the pending changes exceed the limits of one list. */
  get overflows(): boolean {
    const { length } = this.#changes;
    return length > this.#maxChanges || (length > 1 && this.#bytes > MAX_LIST_BYTES);
  }

  add(change: RawChange): void {
    this.#changes.push(change);
    this.#bytes += bytesOf(change);
  }

  /** Call this only while `overflows` is true. The list splits a revision only if that revision alone is too large. */
  takeWholeRevisions(): RawChange[] {
    const { revision } = this.#changes.at(-1)!;
    const list = this.takeUpTo(revision - 1);
    return list.length > 0 ? list : this.takeAllButLast();
  }

  takeAllButLast(): RawChange[] {
    return this.#take(this.#changes.length - 1);
  }

  takeUpTo(revision: number): RawChange[] {
    const later = this.#changes.findIndex((change) => change.revision > revision);
    return this.#take(later === -1 ? this.#changes.length : later);
  }

  #take(count: number): RawChange[] {
    const list = this.#changes.splice(0, count);
    for (const change of list) this.#bytes -= bytesOf(change);
    return list;
  }
}

function bytesOf({ keyBytes, entry }: RawChange): number {
  return keyBytes.length + (entry?.bytes.length ?? 0);
}
