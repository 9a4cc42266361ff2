// The rows of quiet periods. Each range of keys has one row for each combination of a watcher's options.

import { createHash } from 'node:crypto';
import type { KeyRange } from '../../../base/key-ranges.ts';
import type { Revision } from '../../../base/times.ts';
import { CLUSTER_DATA } from '../../../storage/lsm/row-key.ts';
import type { Outcome } from '../../commands/command.ts';
import { systemKey, type Key } from '../../commands/key.ts';
import { NOT_HERE, payloadOf, type NeedsFetch, type Version } from '../../commands/state.ts';
import { nameOfRanges } from '../../watch/topic.ts';
import { Step, type Evaluation } from '../../writes/step.ts';

/** A watcher has no event in (after, to]. */
export interface QuietPeriod {
  readonly after: Revision;
  readonly to: Revision;
  /** If they are known, the events at `after` itself: a WatchResponse in base64, which is empty without events. */
  readonly opening?: string | undefined;
}

export type NamedPeriod = readonly [name: string, period: QuietPeriod];

interface WatchedEvents {
  readonly ranges: readonly KeyRange[];
  readonly withPrevious: boolean;
  readonly wantsPuts: boolean;
  readonly wantsDeletes: boolean;
}

/** Exceeds the size of a row without its value. */
const ROW_OVERHEAD_BYTES = 128;

/** Watchers with the same name have the same events. The name is stored, so its definition must not change. */
export function quietNameOf({ ranges, withPrevious, wantsPuts, wantsDeletes }: WatchedEvents): string {
  const definition = [nameOfRanges(ranges), withPrevious, wantsPuts, wantsDeletes].join();
  return createHash('sha256').update(definition).digest('base64url');
}

export function quietKeyOf(name: string): Key {
  return systemKey(Buffer.from(`etcd-quiet/${name}`));
}

export function periodsOf(row: Version | null): QuietPeriod[] {
  return row === null ? [] : (JSON.parse(Buffer.from(payloadOf(row)).toString()) as QuietPeriod[]);
}

/** The period tells all events after this revision. */
export function knownAfter({ after, opening }: QuietPeriod): Revision {
  return opening === undefined ? after : after - 1;
}

/** Adds periods to their rows, as far as one entry has room. */
export class QuietStep extends Step {
  /** How many of the periods the step has handled. */
  count = 0;
  readonly #periods: readonly NamedPeriod[];
  readonly #retention: Revision;

  constructor(periods: readonly NamedPeriod[], retention: Revision) {
    super();
    this.#periods = periods;
    this.#retention = retention;
  }

  evaluate({ state, rows, limits, revision }: Evaluation): Outcome | NeedsFetch {
    const changed = new Map<string, QuietPeriod[]>();
    let bytes = 0;
    this.count = 0;
    for (const [name, period] of this.#periods) {
      const row = state.read(quietKeyOf(name), CLUSTER_DATA);
      if (row === NOT_HERE) return 'needs-fetch';
      const periods = merged([...(changed.get(name) ?? periodsOf(row)), period]);
      const retained = periods.filter(({ to }) => to + this.#retention > revision);
      bytes += ROW_OVERHEAD_BYTES + JSON.stringify(retained).length;
      if (bytes > limits.maxEntryBytes) break;
      changed.set(name, retained);
      this.count++;
    }
    for (const [name, periods] of changed) {
      rows.put(CLUSTER_DATA, quietKeyOf(name), Buffer.from(JSON.stringify(periods)), revision + this.#retention, '');
    }
    // A row that fits into no entry is left out.
    this.count ||= 1;
    return { revision };
  }
}

function merged(periods: QuietPeriod[]): QuietPeriod[] {
  const result: QuietPeriod[] = [];
  for (const period of periods.sort((a, b) => a.after - b.after || knownAfter(a) - knownAfter(b))) {
    const last = result.at(-1);
    if (last === undefined || last.to < period.after) result.push(period);
    else result[result.length - 1] = { ...last, to: Math.max(last.to, period.to) };
  }
  return result;
}
