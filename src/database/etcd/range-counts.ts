// Each page of a list reports how many keys are left in its range, and counting means scanning the range with its
// values. So a node scans a range once and remembers the count. The journal converts that count to other revisions.
//
// All pages of a list have the same end. After each page, the node remembers the count of the rest. If other nodes
// have served some pages meanwhile, the node counts only the keys of those pages.

import { decodeText } from '../../base/decode-text.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import type { Group } from '../../replication/groups/group.ts';
import { KeyJournal, type TextRange } from './key-journal.ts';

interface KnownCount extends TextRange {
  revision: Revision;
  count: number;
  /** Until this scan ends, `count` has only the changes since the scan's revision. The promise never rejects. */
  scanning: Promise<unknown> | null;
  wasUsed: boolean;
}

/** Counts keys for one user, at the revision of a Range. */
export interface KeyCounter {
  mayRead(range: KeyRange): boolean;
  scan(range: KeyRange): Promise<number>;
}

export const MAX_LISTS = 256;
/** A range that begins more keys than this behind a known range gets its own count. */
const MAX_SKIPPED_KEYS = 1024;

export class RangeCounts {
  readonly journal: KeyJournal;
  /** These counts stay current however old they are. The count that was used least recently comes first. */
  readonly #ranges = new Set<KnownCount>();
  /** What is left of each list. The oldest count comes first. */
  readonly #rests = new Set<KnownCount>();

  constructor(group: Group) {
    this.journal = new KeyJournal(group, (upTo) => this.#ranges.forEach((known) => this.#advance(known, upTo)));
  }

  async count(range: KeyRange, revision: Revision, counter: KeyCounter): Promise<number> {
    const wanted = knownCount(range, revision, 0);
    let known = this.#nearest(wanted);
    for (; known?.scanning; known = this.#nearest(wanted)) await known.scanning;
    if (known === null) return this.#scan(wanted, counter.scan(range));
    known.wasUsed = true;
    if (this.#ranges.delete(known)) {
      this.#ranges.add(known);
      this.#advance(known, revision);
    }
    const count = known.count + this.journal.difference(known, known.revision, revision);
    if (known.start === wanted.start) return count;
    const skipped = { startKey: Buffer.from(known.start, 'latin1'), endKey: range.startKey };
    if (!counter.mayRead(skipped)) return this.#scan(wanted, counter.scan(range));
    const skippedKeys = await counter.scan(skipped);
    wanted.count = count - skippedKeys;
    if (skippedKeys > MAX_SKIPPED_KEYS) this.#remember(wanted);
    return wanted.count;
  }

  /** Prepares for the next page of a list. */
  rememberRest(range: KeyRange, revision: Revision, count: number): void {
    const rest = knownCount(range, revision, count);
    let used: KnownCount | undefined;
    for (const known of this.#rests) {
      if (known.start === rest.start && this.#isUsable(known, rest)) this.#rests.delete(known);
      else if (known.wasUsed) used ??= known;
    }
    // The earlier pages of a fast list must not displace the last page of a slow list.
    if (this.#rests.add(rest).size > MAX_LISTS) this.#rests.delete(used ?? this.#rests.values().next().value!);
  }

  /** The count is remembered before the scan ends, so that it stays current, and other Ranges wait for this scan. */
  #scan(known: KnownCount, scanning: Promise<number>): Promise<number> {
    this.#remember(known);
    known.scanning = scanning.then(
      (count) => {
        known.count += count;
        known.scanning = null;
      },
      () => this.#ranges.delete(known),
    );
    return scanning;
  }

  #remember(known: KnownCount): void {
    if (this.#ranges.add(known).size > MAX_LISTS) this.#ranges.delete(this.#ranges.values().next().value!);
  }

  #advance(known: KnownCount, revision: Revision): void {
    if (known.revision >= revision || !this.journal.connects(known.revision, revision)) return;
    known.count += this.journal.difference(known, known.revision, revision);
    known.revision = revision;
  }

  /** The smallest known range that contains the wanted range and has the same end. */
  #nearest(wanted: KnownCount): KnownCount | null {
    let nearest: KnownCount | null = null;
    for (const known of [...this.#ranges, ...this.#rests]) {
      if (!this.#isUsable(known, wanted)) continue;
      if (known.start === wanted.start) return known;
      if (known.scanning === null && known.start < wanted.start && known.start > (nearest?.start ?? ''))
        nearest = known;
    }
    return nearest;
  }

  #isUsable(known: KnownCount, { end, revision }: KnownCount): boolean {
    return known.end === end && this.journal.connects(known.revision, revision);
  }
}

function knownCount({ startKey, endKey }: KeyRange, revision: Revision, count: number): KnownCount {
  const [start, end] = [decodeText(startKey, 'latin1'), decodeText(endKey!, 'latin1')];
  return { start, end, revision, count, scanning: null, wasUsed: false };
}
