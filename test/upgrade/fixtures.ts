// The archives of test/fixtures/: see the README there.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { revisionToMs } from '../../src/base/times.ts';
import { LOWEST_VERSION } from '../../src/base/versions.ts';
import { startReceiver } from '../platform/sinks/receiver.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { buildOf, hasFeature, TODAY } from './builds.ts';
import { checkBackup, checkData } from './check-data.ts';
import { checkEdge, hasEdge } from './edge.ts';
import { keyFlags, segmentText } from './encryption.ts';
import { checkLeaseRevocation } from './etcd.ts';
import { checkFeed } from './feeds.ts';
import { Nodes, nodesOf } from './nodes.ts';
import { RELEASES, type Release } from './releases.ts';
import { newestRevision } from './stored-state.ts';
import { checkNeedsUpgrade, identityOf, UPGRADE_DATA } from './upgrade-data.ts';
import { writeData, type Written } from './write-data.ts';

const FOLDER = join(projectRoot(), 'test/fixtures');
const END = '.tar.gz';
const SPLIT_SUFFIX = '-split';
const MAX_ATTEMPTS = 10;
/** Tokens, locks, history and idempotency keys are all alive so long after they were written. */
const AGE_MS = 3_600_000;

/** The archives that a build writes. A build with splits has a second archive, from a node that has split. */
export function fixturesOf(build: Pick<Release, 'version' | 'fixture'>): string[] {
  const name = build.fixture ?? (build.version === null ? 'format-1' : `version-${build.version}`);
  return hasFeature(build, 'splits') ? [name, name + SPLIT_SUFFIX] : [name];
}

/** The archives of single nodes: those that are there, and those that must be there. */
export function fixtureNames(): string[] {
  const files = fs.readdirSync(FOLDER).filter((file) => file.endsWith(END) && !/^(cluster|standby)-/.test(file));
  const names = [...files.map((file) => file.slice(0, -END.length)), ...[...RELEASES, TODAY].flatMap(fixturesOf)];
  return [...new Set(names)].sort();
}

/** Opens the directory and restores the backup with today's build. */
export async function checkFixture(t: TestContext, name: string): Promise<void> {
  const nodes = await nodesOf(t, ['n1']);
  const written = unpackFixture<Written>(name, nodes);
  if (name.endsWith(SPLIT_SUFFIX)) nodes.partitions = null;
  nodes.token = written.features?.users.adminToken ?? '';
  const receiver = await startReceiver(t);
  nodes.flags = ['--feed-allow', receiver.url, ...keyFlags('--encryption-key-file', nodes.folder)];
  const isRefused = (identityOf(nodes, 'n1').clusterVersion ?? 0) < LOWEST_VERSION;
  if (isRefused) await checkNeedsUpgrade(nodes, 'n1');
  await nodes.start(TODAY, ['n1'], isRefused ? UPGRADE_DATA : []);
  await checkData(nodes, written);
  if (written.features === undefined) return;
  if (written.features.feedSecret !== undefined) {
    await checkFeed(nodes, receiver, written.features.feedSecret, written.state);
    const { zones } = await nodes.ask<{ zones: { leaderZone: string } }>('management', 'GET', '/cluster');
    assert.equal(zones.leaderZone, 'a');
  }
  if (hasEdge(nodes.folder)) await checkEdge(nodes, written.state);
  const restored = await nodesOf(t, ['n1']);
  restored.clockShiftMs = nodes.clockShiftMs;
  await checkBackup(restored, join(nodes.folder, 'backup'), written);
  const { etcdKeys } = written.features;
  if (etcdKeys !== undefined) await checkLeaseRevocation(nodes, etcdKeys);
}

/** Fills the folder of `nodes` and sets their clock. Returns what the archive says that they store. */
export function unpackFixture<T extends Pick<Written, 'state'>>(name: string, nodes: Nodes): T {
  const archive = join(FOLDER, name + END);
  assert.ok(fs.existsSync(archive), `expected ${archive}; \`npm run fixtures -- ${name}\` makes it`);
  execFileSync('tar', ['-xzf', archive, '--no-same-owner', '-C', nodes.folder]);
  const written = JSON.parse(fs.readFileSync(join(nodes.folder, 'written.json'), 'utf8')) as T;
  nodes.clockShiftMs = Math.round(revisionToMs(newestRevision(written.state))) + AGE_MS - Date.now();
  return written;
}

/** Writes an archive, and returns its file. `write` leaves the nodes stopped, and resolves with null to try again. */
export async function packFixture(
  name: string,
  founders: readonly string[],
  write: (nodes: Nodes) => Promise<object | null>,
): Promise<string> {
  const archive = join(FOLDER, name + END);
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const nodes = await Nodes.claim(fs.mkdtempSync(join(tmpdir(), 'cairn-fixture-')), founders);
    try {
      const written = await write(nodes);
      if (written === null) continue;
      fs.writeFileSync(join(nodes.folder, 'written.json'), JSON.stringify(written, null, 1));
      execFileSync('tar', ['-czf', archive, '-C', nodes.folder, ...fs.readdirSync(nodes.folder)]);
      return archive;
    } finally {
      await nodes.close();
      fs.rmSync(nodes.folder, { recursive: true });
    }
  }
  assert.fail(`the kill of the nodes of ${name} missed its moment in ${MAX_ATTEMPTS} attempts`);
}

/** The first release that has the version writes the fixture, or else today's build. Returns its file. */
export async function makeFixture(name: string): Promise<string> {
  const release = RELEASES.find((one) => fixturesOf(one).includes(name));
  assert.ok(
    release !== undefined || fixturesOf(TODAY).includes(name),
    `expected a release that writes ${name}, found none`,
  );
  const build = release === undefined ? TODAY : await buildOf(release);
  return packFixture(name, ['n1'], async (nodes) => {
    const written = await writeData(nodes, build, ['n1'], { splits: name.endsWith(SPLIT_SUFFIX) });
    return written.features === undefined || hasOpenLock(nodes.directory('n1')) ? written : null;
  });
}

/** The log has the key of a lock's row once when it is taken, and once more when it ends. */
function hasOpenLock(directory: string): boolean {
  const segments = fs.readdirSync(join(directory, 'log')).map((file) => join(directory, 'log', file));
  const keys = segments.flatMap((file) => segmentText(file).match(/lock\/\d+\/\d+\.\d+\.\d/g) ?? []);
  return keys.some((key) => keys.indexOf(key) === keys.lastIndexOf(key));
}
