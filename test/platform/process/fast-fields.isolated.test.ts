import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInThisContext } from 'node:vm';
import { garbageCollector } from '../../../src/platform/process/garbage-collector.ts';
import { MergingCursor } from '../../../src/storage/lsm/cursors/merging-cursor.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';
import { startInProcess } from '../../integration/node-in-process.ts';

test('in a node, a cursor keeps fast fields although collections free all earlier cursors', async (t) => {
  await (await startInProcess(temporaryDirectory(t), [])).stop();
  setFlagsFromString('--allow-natives-syntax');
  const isFast = runInThisContext('(object) => %HasFastProperties(object)') as (object: object) => boolean;
  const collect = garbageCollector();
  const isNewCursorFast = (): boolean => isFast(new MergingCursor([]));
  for (let job = 0; job < 12; job++) {
    assert.ok(isNewCursorFast(), `job ${job}`);
    collect();
  }
});
