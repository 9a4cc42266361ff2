import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import type { Watch, WatchEvent } from '../../../../src/database/watch/watch.ts';
import { EventReader, type SentEvent } from './event-reader.ts';
import { startFixture } from './http-fixture.ts';

/** The events of a watch that tells some news, then fails. */
async function eventsOf(t: TestContext, news: readonly WatchEvent[], error: Error): Promise<SentEvent[]> {
  const fixture = await startFixture(t);
  const rest = [...news];
  const next = async (): Promise<WatchEvent> => {
    const first = rest.shift();
    if (first === undefined) throw error;
    return first;
  };
  const watch = {
    state: null,
    from: 5,
    deliveredRevision: 7,
    onProgress: null,
    takeReport: () => true,
    next,
    close: () => undefined,
  };
  fixture.service.openWatch = () => Promise.resolve(watch as unknown as Watch) as Promise<never>;
  const reader = await EventReader.open(t, fixture.port, 'prefix=');
  const events: SentEvent[] = [];
  for (let event = await reader.next(); event !== null; event = await reader.next()) events.push(event);
  return events;
}

test('a client that reads too slowly for the history is told so at the end', async (t) => {
  const gone = new CairnError('history_gone', 'gone', { extra: { minRevision: 9 } });
  const events = await eventsOf(t, [{ kind: 'progress', revision: 7 }], gone);
  assert.deepEqual(
    events.map(({ event, id, data }) => [event, id, data]),
    [
      ['progress', '7', { revision: 7 }],
      ['lagging', '', { revision: 7, minRevision: 9 }],
    ],
  );
});

test('partitions without a leader are named, and have no id', async (t) => {
  const events = await eventsOf(t, [{ kind: 'stalled', partitions: [3, 5] }], new CairnError('unavailable', 'down'));
  assert.deepEqual([events[0]!.event, events[0]!.id, events[0]!.data], ['stalled', '', { partitions: [3, 5] }]);
  assert.deepEqual([events[1]!.event, events[1]!.data['code']], ['error', 'unavailable']);
});
