// The checkpoint of a trigger records what its handler has processed. Two nodes may both believe that they run the
// trigger, and an operator may delete the checkpoint at any time. So each save compares the token of the lock and the
// revision of the checkpoint's key.

import type { HeldLock } from '../../../client/results.ts';
import type { TriggerContext } from './context.ts';

export interface Position {
  /** The handler has processed every change up to this revision. The remaining state is read at this revision. */
  readonly revision: number;
  /** Absent once the handler has processed the whole initial state. */
  readonly state?: StatePosition;
}

export interface StatePosition {
  /** The revision at which the state began. */
  readonly began: number;
  /** The next key of the state to deliver. It is in base64, because a key need not be UTF-8. */
  readonly from: string;
  /** True until the `reset` event has been passed to the handler. */
  readonly reset: boolean;
}

/** The value of the key `triggers/{plugin}/{name}`. */
export interface Checkpoint extends Position {
  /** See `Definition.selection`. */
  readonly selection: string;
}

/** Somebody has deleted or written the checkpoint. */
export class CheckpointChanged extends Error {
  override readonly name = 'CheckpointChanged';
}

/** Returns null for an absent key. Throws for a value that is no checkpoint, which may be a user's data. */
export function parseCheckpoint(key: string, entry: { readonly value?: unknown } | null): Checkpoint | null {
  if (entry === null) return null;
  const { revision, selection, state } = (entry.value ?? {}) as Partial<Checkpoint>;
  const hasGoodState =
    state === undefined ||
    (isRevision(state?.began) && typeof state.from === 'string' && typeof state.reset === 'boolean');
  if (isRevision(revision) && typeof selection === 'string' && hasGoodState) return entry.value as Checkpoint;
  throw new Error(
    `the key ${key} does not hold a valid checkpoint; delete it to restart the trigger from the current values`,
  );
}

function isRevision(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) > 0;
}

/** The checkpoint, as the holder of the lock reads and writes it. Make one call at a time. */
export class CheckpointKey {
  readonly #context: TriggerContext;
  readonly #lock: HeldLock;
  /** The revision of the key itself; 0 while it is absent. */
  #keyRevision = 0;

  constructor(context: TriggerContext, lock: HeldLock) {
    this.#context = context;
    this.#lock = lock;
  }

  async load(signal: AbortSignal): Promise<Checkpoint | null> {
    const { cairn, definition } = this.#context;
    const entry = await cairn.get(definition.key, { signal });
    this.#keyRevision = entry?.revision ?? 0;
    return parseCheckpoint(definition.key, entry);
  }

  /** Throws `CheckpointChanged` unless the key is as this holder has left it. */
  async check(signal: AbortSignal): Promise<void> {
    const { cairn, definition } = this.#context;
    const entry = await cairn.getRaw(definition.key, { signal });
    if ((entry?.revision ?? 0) !== this.#keyRevision) {
      throw new CheckpointChanged();
    }
  }

  /** Takes no signal: after an abort, the next save would not know which revision to compare. */
  async save(position: Position, deadlineMs: number): Promise<void> {
    const { cairn, definition } = this.#context;
    const { key, selection } = definition;
    const compare = [
      { key, revision: this.#keyRevision },
      { key: this.#lock.key, revision: this.#lock.token },
    ];
    const value: Checkpoint = { ...position, selection };
    const request = { compare, success: [{ put: key, value }], failure: [{ get: this.#lock.key }] };
    const { succeeded, revision, results } = await cairn.txn(request, { deadlineMs });
    if (succeeded) this.#keyRevision = revision;
    else if (results[0]?.revision === this.#lock.token) throw new CheckpointChanged();
    else
      throw new Error(
        `the trigger's lock ${JSON.stringify(key)} was lost: another process has taken over running the trigger`,
      );
  }
}
