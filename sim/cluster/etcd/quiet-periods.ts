// A wrong quiet period loses an event only if a watcher resumes within that period after the history has ended, which
// is rare in a run. So every stored period is compared with the timeline, whether a watcher has used the period or not.

import { isDeepStrictEqual } from 'node:util';
import { userRangeOf } from '../../../src/database/commands/etcd/layout.ts';
import { knownAfter, quietNameOf, type QuietPeriod } from '../../../src/database/etcd/watch/quiet-rows.ts';
import { decodeEtcd } from '../../../src/encoding/codec/etcd-protocol.ts';
import { show } from '../../checkers/etcd/calls.ts';
import type { Timeline } from '../../checkers/etcd/timeline.ts';
import { eventsOf, type WatchShape } from '../../checkers/etcd/watches.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import { eventOf, wireSpan } from './messages.ts';

/** Returns the number of periods that were stored for such watches, or throws an InvariantViolation. */
export function checkQuietPeriods(shape: WatchShape, timeline: Timeline): number {
  const name = quietNameOf({
    ranges: [userRangeOf(wireSpan(shape))],
    withPrevious: shape.withPrevious,
    wantsPuts: shape.without !== 'put',
    wantsDeletes: shape.without !== 'delete',
  });
  const rows = timeline.internalRows.filter(({ key }) => key.endsWith(name));
  const periods = rows.flatMap(({ payload }) => JSON.parse(payload!) as QuietPeriod[]);
  const events = eventsOf(shape, timeline);
  for (const period of periods) {
    const expected = events.filter(({ item }) => item.mod > knownAfter(period) && item.mod <= period.to);
    const found = decodeEtcd('WatchResponse', Buffer.from(period.opening ?? '', 'base64')).events.map(eventOf);
    if (isDeepStrictEqual(found, expected)) continue;
    const problem = `${show(shape)} has the events ${show(expected)} in its quiet period ${show(period)}`;
    throw new InvariantViolation('etcd-quiet-watches-resume', problem);
  }
  return periods.length;
}
