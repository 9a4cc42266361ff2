import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  featuresOf,
  HIGHEST_VERSION,
  opensDirectoryFormat,
  readsFormat,
  requireFeature,
} from '../../src/base/versions.ts';
import { PRETEND_FEATURE, PRETEND_VERSION } from './pretend-version.ts';

test('the directories of all releases open, and those of later releases do not (rule old-data-always-opens)', () => {
  for (const format of [1, 1.5, 2, 6, 12, 19, HIGHEST_VERSION]) assert.ok(opensDirectoryFormat(format), `${format}`);
  for (const format of [3, 5, HIGHEST_VERSION + 1]) assert.ok(!opensDirectoryFormat(format), `${format}`);
});

test('the readers accept the files of release 0.1.1 (rule old-data-always-opens)', () => {
  for (const [kind, format] of [
    ['log', 2],
    ['table', 1],
    ['manifest', 1],
    ['snapshot', 2],
  ] as const) {
    assert.ok(readsFormat(kind, format), kind);
    assert.ok(!readsFormat(kind, 99), kind);
  }
});

test('a call that needs a higher version is refused with that version and the command', () => {
  requireFeature(featuresOf(PRETEND_VERSION), PRETEND_FEATURE, 'this');
  assert.throws(() => requireFeature(featuresOf(HIGHEST_VERSION), PRETEND_FEATURE, 'this'), {
    code: 'not_implemented',
    message: new RegExp(`^this needs cluster version ${PRETEND_VERSION}: .*\`cairn cluster upgrade\``),
  });
});
