/** What took place at one instant: a write, a read, a scan or a transaction. */
export interface SerialEvent {
  /** Its own revision, or the one at which it read. */
  readonly at: number;
  /** Keys that it shows as they were at that revision, before its own writes. */
  readonly reads: readonly string[];
  readonly writes: readonly string[];
  /** False for a read of the past. It shows what was written, but not that nothing newer was. */
  readonly isLatest: boolean;
  readonly invoked: number;
  readonly returned: number;
  readonly describe: () => string;
}

/** An event in the serial order. */
interface Placed {
  readonly event: SerialEvent;
  /** The latest begin among the event and all that must come before it. It takes place after that. */
  readonly begun: number;
  /** The next one on the way to the event that began then; null if it is the event itself. */
  readonly after: Placed | null;
}

interface KeyEvents {
  readonly write: Placed | null;
  /** Of the reads since that write, the one with the latest `begun`. */
  read: Placed | null;
}

const NONE: KeyEvents = { write: null, read: null };

/**
 * Checks that the events took place in an order in which none comes before one that had ended when
 * it began. Returns what contradicts that, or null.
 *
 * The revisions tell the order of all events on one key: a write comes after older writes, and
 * after the reads that show those. A read comes after the write that it shows. So one pass in the
 * order of revisions finds all that must come before an event, through any number of keys. If one
 * of these began after the event had returned, there is no order. Otherwise there is one, as a
 * circle with several such steps has a shorter one with a single step.
 */
export function checkOrder(events: readonly SerialEvent[]): string | null {
  const keys = new Map<string, KeyEvents>();
  const rank = ({ writes }: SerialEvent): number => (writes.length > 0 ? 0 : 1);
  for (const event of [...events].sort((a, b) => a.at - b.at || rank(a) - rank(b))) {
    let placed: Placed = { event, begun: event.isLatest ? event.invoked : -Infinity, after: null };
    const follow = (other: Placed | null): void => {
      if (other !== null && other.begun > placed.begun) placed = { event, begun: other.begun, after: other };
    };
    for (const key of event.reads) follow((keys.get(key) ?? NONE).write);
    for (const key of event.writes) {
      const { write, read } = keys.get(key) ?? NONE;
      follow(write);
      follow(read);
    }
    if (placed.begun > event.returned) return explain(placed);
    if (!event.isLatest) continue;
    for (const key of event.reads) {
      const known = keys.get(key);
      if (known === undefined) keys.set(key, { write: null, read: placed });
      else if (placed.begun > (known.read?.begun ?? -Infinity)) known.read = placed;
    }
    for (const key of event.writes) keys.set(key, { write: placed, read: null });
  }
  return null;
}

function explain(last: Placed): string {
  const chain: string[] = [];
  for (let placed: Placed | null = last; placed !== null; placed = placed.after) chain.unshift(placed.event.describe());
  return `by their revisions these took place in this order, but the last had ended before the first began:\n  ${chain.join('\n  ')}`;
}
