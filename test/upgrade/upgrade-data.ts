// Today's build opens a directory below cluster version 20 only with `--upgrade-data`.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import type { NodeIdentity } from '../../src/replication/cluster/members/node-identity.ts';
import { listing, TIMEOUT_MS, until } from '../integration/data-directory.ts';
import { TODAY } from './builds.ts';
import type { Nodes } from './nodes.ts';

export const UPGRADE_DATA = ['--upgrade-data'];

export function identityOf(nodes: Nodes, name: string): NodeIdentity {
  const [json] = fs.readFileSync(join(nodes.directory(name), 'identity.json'), 'utf8').split('\n');
  return JSON.parse(json!) as NodeIdentity;
}

/** Without the flag, the stopped node must exit, name the ways up, and change nothing. */
export async function checkNeedsUpgrade(nodes: Nodes, name: string): Promise<void> {
  const before = listing(nodes.directory(name));
  const { code, out, err } = await nodes.failToStart(TODAY, name);
  assert.notEqual(code, 0);
  assert.match(out + err, /cairn cluster upgrade|comes from release 0\.1\.0|unfinished upgrade/);
  assert.match(out + err, /--upgrade-data/);
  assert.deepEqual(listing(nodes.directory(name)), before);
}

/** Resolves when every running node has stored the cluster version. */
export function untilVersion(nodes: Nodes, version: number): Promise<void> {
  return until(`all nodes have cluster version ${version}`, () =>
    nodes.names.every((name) => identityOf(nodes, name).clusterVersion === version),
  );
}

/** Kills all running nodes as soon as one of them has stored such an identity. Call it before that can happen. */
export async function killAtIdentity(nodes: Nodes, holds: (identity: NodeIdentity) => boolean): Promise<void> {
  const watchers: fs.FSWatcher[] = [];
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  try {
    await new Promise<void>((resolve, reject) => {
      signal.addEventListener('abort', () => reject(new Error('no node has stored the expected identity')));
      for (const name of nodes.names) {
        const check = (_: string, file: string | null): void => {
          if (file === 'identity.json' && holds(identityOf(nodes, name))) resolve();
        };
        watchers.push(fs.watch(nodes.directory(name), check));
      }
    });
  } finally {
    for (const watcher of watchers) watcher.close();
  }
  await nodes.stop('SIGKILL');
}
