/** Maps the name of a key to whether the turn needs it exclusively. Otherwise the key is shared. */
export type WantedKeys = ReadonlyMap<string, boolean>;

export interface Turn {
  readonly keys: WantedKeys;
  /** 0: the turn has begun. */
  readonly missingKeys: number;
}

interface QueuedTurn extends Turn {
  missingKeys: number;
  readonly onBegin: () => void;
}

/** Who has one key, and who waits for it, in the order in which they came. */
interface Line {
  readonly holders: Set<Turn>;
  readonly waiting: Set<QueuedTurn>;
  isExclusive: boolean;
}

/**
 * Lets work on the same keys take turns, as fair readers-writer locks do. A turn joins the lines of
 * all its keys in one step, so all lines have one order and nobody waits in a circle.
 */
export class KeyTurns {
  readonly #lines = new Map<string, Line>();

  get isEmpty(): boolean {
    return this.#lines.size === 0;
  }

  /** Whether a turn has the key or waits for it. */
  has(name: string): boolean {
    return this.#lines.has(name);
  }

  /**
   * Unless the turn begins at once, `onBegin` is called from a later `leave`. It must not call this
   * class.
   */
  enter(keys: WantedKeys, onBegin: () => void): Turn {
    const turn: QueuedTurn = { keys, missingKeys: keys.size, onBegin };
    for (const name of keys.keys()) {
      let line = this.#lines.get(name);
      if (line === undefined) {
        this.#lines.set(name, (line = { holders: new Set(), waiting: new Set(), isExclusive: false }));
      }
      if (line.waiting.size > 0 || !admit(line, turn, name)) line.waiting.add(turn);
    }
    return turn;
  }

  /** Ends a turn, or its wait. A second call does nothing. */
  leave(turn: Turn): void {
    for (const name of turn.keys.keys()) {
      const line = this.#lines.get(name);
      if (line === undefined || !(line.holders.delete(turn) || line.waiting.delete(turn as QueuedTurn))) continue;
      for (const next of line.waiting) {
        if (!admit(line, next, name)) break;
        line.waiting.delete(next);
        if (next.missingKeys === 0) next.onBegin();
      }
      if (line.holders.size === 0) this.#lines.delete(name);
    }
  }
}

/** Gives the key to the turn if its holders allow it. */
function admit(line: Line, turn: QueuedTurn, name: string): boolean {
  const isExclusive = turn.keys.get(name)!;
  if (line.holders.size > 0 && (isExclusive || line.isExclusive)) return false;
  line.holders.add(turn);
  line.isExclusive = isExclusive;
  turn.missingKeys--;
  return true;
}
