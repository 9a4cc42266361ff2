// `npm run test:upgrade`: today's build against the real code of each release. Arguments such as
// `0.2.0`, or the start of a commit hash, choose some of the releases, and `all` chooses every release.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import { describe, test, type TestContext, type TestOptions } from 'node:test';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { NoBuildError } from '../../bench/runner/commit-build.ts';
import { buildOf, hasFeature, TODAY, type Build } from './builds.ts';
import { checkBackup, checkData, checkState } from './check-data.ts';
import { waitForCheckouts } from './checkouts.ts';
import { cutLogAcrossUpgrade } from './cut-log.ts';
import { waitForArrayFilters } from './array-filters.ts';
import { checkFixture, fixturesOf } from './fixtures.ts';
import { forgetNode } from './forgotten-node.ts';
import { mirrorAcrossBuilds, replaceStandby } from './mirrors.ts';
import { continueUpdateAcrossUpgrade, updateDuringUpgrade } from './named-updates.ts';
import { nodesOf, type Nodes } from './nodes.ts';
import { foundWithMixedReleases } from './partition-counts.ts';
import { RELEASES, type Release } from './releases.ts';
import { rollOverBridge, rollUnderLoad } from './rolling-upgrade.ts';
import { continueRunAcrossUpgrade } from './run-ids.ts';
import { keepStoredPatterns } from './stored-patterns.ts';
import { pageByLongStrings } from './long-sorts.ts';
import { convertIndexesOfTimes } from './times.ts';
import { waitForUpdates } from './updates.ts';
import { checkNeedsUpgrade, UPGRADE_DATA } from './upgrade-data.ts';
import { writeData, type WriteOptions, type Written } from './write-data.ts';

/** It ends a run that hangs. */
const LIMIT_MS = 1_800_000;
setTimeout(() => {
  console.error(`expected the tests of upgrades to end within ${LIMIT_MS / 1000} s`);
  process.exit(1);
}, LIMIT_MS).unref();

const chosen = process.argv.slice(2);
/** A run without arguments skips these tests, because the fixtures cover the data of every release. */
const ON_REQUEST: TestOptions = { skip: chosen.length === 0 && 'run `npm run test:upgrade -- all`' };
/** The last release that runs the cluster versions below 20, and can raise them while it serves. */
const BRIDGE = RELEASES.find(({ name }) => name === '0.11.0')!;
/** A run without arguments builds only these releases. The first two are on either side of cluster version 20. */
const USUAL = ['0.8.0', '0.9.0', BRIDGE.name, RELEASES.at(-1)!.name];
const words = chosen.length === 0 ? USUAL : chosen;
const releases = RELEASES.filter(({ name, commit }) =>
  words.some((word) => word === 'all' || word === name || commit.startsWith(word)),
);
assert.ok(
  releases.length > 0,
  `expected some of ${RELEASES.map(({ name }) => name).join(', ')}, found ${chosen.join(', ')}`,
);
const builds = await Promise.all(releases.map(buildOrSayWhyNot));
const bridge = await buildOrSayWhyNot(BRIDGE);

// Nodes mostly wait, for elections and backups. So clusters run side by side, the longest first.
describe('releases', { concurrency: 4 }, () => {
  const built = builds.filter((build) => build !== null).reverse();
  const rolling = built.filter((build) => hasFeature(build, 'rolling-upgrade'));
  const early = built.filter((build) => !rolling.includes(build));
  for (const old of rolling) {
    test(`three nodes of ${old.name} that have split`, newestOf(rolling, old), (t) =>
      upgradeThree(t, old, { splits: true }),
    );
    test(`three nodes of ${old.name}`, ON_REQUEST, (t) => upgradeThree(t, old));
  }
  for (const old of early) test(`three nodes of ${old.name}`, newestOf(early, old), (t) => upgradeThree(t, old));
  for (const old of early.filter((build) => build.version !== null)) {
    test(`a forgotten node of ${old.name} neither joins nor harms`, newestOf(early, old), (t) => forgetNode(t, old));
  }
  for (const old of built.filter((build) => hasFeature(build, 'splits'))) {
    test(`one node of ${old.name} that has split`, newestOf(rolling, old), (t) => upgradeOne(t, old, { splits: true }));
  }
  for (const old of built) {
    test(`one node of ${old.name}`, rolling.includes(old) ? {} : ON_REQUEST, (t) => upgradeOne(t, old));
  }
  for (const old of rolling) {
    const options = newestOf(rolling, old);
    test(`rule founders-agree-on-the-count: ${old.name} and today's build found a cluster`, options, (t) =>
      foundWithMixedReleases(t, old),
    );
    test(`mirrors between ${old.name} and today's build`, options, (t) => mirrorAcrossBuilds(t, old));
    test(`a standby that can grow replaces a standby of ${old.name}`, options, (t) => replaceStandby(t, old));
    test(`a run id of ${old.name} patches each key once`, options, (t) => continueRunAcrossUpgrade(t, old));
  }
  for (const old of built.filter(({ name }) => name === '0.11.0')) {
    test(`the stored patterns and bounds of ${old.name} keep their meaning`, (t) => keepStoredPatterns(t, old));
    test(`updates and appends wait until no node of ${old.name} can return`, (t) => waitForUpdates(t, old));
    test(`pages sorted by long strings are complete beside ${old.name}`, (t) => pageByLongStrings(t, old));
  }
  for (const old of built.filter(({ name }) => name === '0.12.0')) {
    test(`the indexes of ${old.name} are converted to order times as instants`, (t) => convertIndexesOfTimes(t, old));
    test(`a truncated log segment is damage once ${old.name} cannot return`, (t) => cutLogAcrossUpgrade(t, old));
    test(`array filters and the conditions of batches wait until no node of ${old.name} can return`, (t) =>
      waitForArrayFilters(t, old));
    test(`the updates of a client of ${old.name} work during an upgrade`, (t) => updateDuringUpgrade(t, old));
    test(`an append beside other hash tags waits until ${old.name} cannot return`, (t) => waitForCheckouts(t, old));
    test(`an update with a run id of ${old.name} changes each key once`, (t) => continueUpdateAcrossUpgrade(t, old));
  }
  for (const release of releases.filter((_, i) => builds[i] === null)) {
    for (const name of fixturesOf(release)) {
      test(`${release.name} was NOT BUILT: only its fixture ${name} opens`, (t) => checkFixture(t, name));
    }
  }
});

/** A run without arguments has the test only for the first of `newestFirst`. */
function newestOf(newestFirst: readonly Build[], old: Build): TestOptions {
  return old === newestFirst[0] ? {} : ON_REQUEST;
}

async function buildOrSayWhyNot(release: Release): Promise<Build | null> {
  try {
    return await buildOf(release);
  } catch (error) {
    if (!(error instanceof NoBuildError) || process.env['CAIRN_TEST_REQUIRE_PROGRAMS'] === '1') throw error;
    console.log(`Release ${release.name} is tested only by its fixture, because ${error.message}`);
    return null;
  }
}

async function upgradeOne(t: TestContext, old: Build, options: WriteOptions = {}): Promise<void> {
  const nodes = await nodesOf(t, ['n1']);
  if (hasFeature(old, 'splits')) nodes.partitions = null;
  const written = await writeData(nodes, old, ['n1'], options);
  await openAfterKillAndStop(t, nodes, ['n1'], old, written);
  if (written.features === undefined) return;
  await t.test('the old backup is restored into the default layout', async (t) => {
    const restored = await nodesOf(t, ['n1']);
    restored.partitions = null;
    await checkBackup(restored, join(nodes.folder, 'backup'), written);
  });
}

async function upgradeThree(t: TestContext, old: Build, options: WriteOptions = {}): Promise<void> {
  const founders = ['n1', 'n2', 'n3'];
  const names = ['n1', 'n2', 'n4'];
  const nodes = await nodesOf(t, founders);
  // Most users have the default count. Up to 0.4.0 that is 64, which costs more CPU time, so older releases run with fewer.
  if (old.name === '0.4.0' || hasFeature(old, 'splits')) nodes.partitions = null;
  const written = await writeData(nodes, old, founders, options);
  if (old.version === null) return await openAfterKillAndStop(t, nodes, names, old, written);
  const putBackKilled = keepCopy(t, nodes);
  await t.test('the data opens after kill -9', () => openToday(nodes, names, old, written));
  await putBackKilled();
  if (hasFeature(old, 'rolling-upgrade')) {
    // Its first round opens each directory after a stop.
    await t.test('rule nothing-new-before-the-version: they roll forward, back and forward under load', (t) =>
      rollUnderLoad(t, nodes, names, old, written),
    );
  } else if (bridge !== null) {
    await t.test(`they roll to ${bridge.name}, raise their version, and roll to today's build under load`, (t) =>
      rollOverBridge(t, nodes, names, { old, bridge }, written),
    );
  }
}

/** Takes killed nodes, and leaves them running today's build. */
async function openAfterKillAndStop(
  t: TestContext,
  nodes: Nodes,
  names: readonly string[],
  old: Build,
  written: Written,
): Promise<void> {
  const open = (): Promise<void> => openToday(nodes, names, old, written);
  const putBackKilled = keepCopy(t, nodes);
  await t.test('the data opens after kill -9', open);
  await putBackKilled();
  await nodes.start(old, names);
  await nodes.stop('SIGTERM');
  await t.test('the data opens after a stop', open);
}

async function openToday(nodes: Nodes, names: readonly string[], old: Build, written: Written): Promise<void> {
  const isRefused = !hasFeature(old, 'rolling-upgrade');
  if (isRefused) await checkNeedsUpgrade(nodes, names[0]!);
  await nodes.start(TODAY, names, isRefused ? UPGRADE_DATA : []);
  await checkData(nodes, written);
  await checkState(nodes.client(old), written);
}

/** Copies the directories of stopped nodes. The result kills all nodes and puts the copy in their place, once. */
function keepCopy(t: TestContext, nodes: Nodes): () => Promise<void> {
  const copy = join(temporaryDirectory(t), 'copy');
  fs.cpSync(nodes.folder, copy, { recursive: true });
  return async () => {
    await nodes.close();
    fs.rmSync(nodes.folder, { recursive: true });
    fs.renameSync(copy, nodes.folder);
  };
}
