import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  FEATURE_VERSIONS,
  featuresOf,
  formatOfVersion,
  HIGHEST_VERSION,
  LOWEST_VERSION,
  readsFormat,
  requireFeature,
  versionOfFormat,
  type Feature,
} from '../../src/base/versions.js';

test('each version above the lowest has a feature, and the features of a released version stay', () => {
  for (let version = LOWEST_VERSION + 1; version <= HIGHEST_VERSION; version++) {
    assert.ok(Object.values(FEATURE_VERSIONS).includes(version), `version ${version}`);
  }
  const ofSix = Object.entries(FEATURE_VERSIONS).flatMap(([feature, version]) => (version === 6 ? [feature] : []));
  assert.deepEqual(ofSix, ['write-claims', 'store-begin', 'backup-profiles', 'long-subjects', 'job-owners']);
  const ofTwelve = Object.keys(FEATURE_VERSIONS).filter((feature) => FEATURE_VERSIONS[feature as Feature] === 12);
  assert.deepEqual(ofTwelve, ['mirrors']);
});

test('the directories of release 0.1.1 and of each later version have a known format (rule old-data-always-opens)', () => {
  assert.equal(versionOfFormat(2), LOWEST_VERSION);
  for (let version = LOWEST_VERSION; version <= HIGHEST_VERSION; version++) {
    assert.equal(versionOfFormat(formatOfVersion(version)), version);
  }
  for (const format of [0, 3, 4, 5, 6.5]) assert.equal(versionOfFormat(format), null);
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
  requireFeature(featuresOf(6), 'long-subjects', 'this');
  assert.throws(() => requireFeature(featuresOf(5), 'long-subjects', 'this'), {
    code: 'not_implemented',
    message: /^this needs cluster version 6: .*`cairn cluster upgrade`/,
  });
});
