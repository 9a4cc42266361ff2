import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SMALL, temporaryDirectory } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { EventReader } from './event-reader.ts';

test('watches on both ports end in order when the node shuts down, and do not hold it up', async (t) => {
  const node = await startInProcess(temporaryDirectory(t), [...SMALL, '--shutdown-timeout', '1h']);
  const ports = [node.httpPort, node.managementPort];
  const readers = await Promise.all(ports.map((port) => EventReader.open(t, port, 'prefix=')));
  const stopped = node.stop();
  for (const reader of readers) {
    assert.equal(reader.status, 200);
    // A connection that was cut off would reject.
    while ((await reader.next()) !== null);
  }
  await stopped;
});
