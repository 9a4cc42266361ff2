import assert from 'node:assert/strict';
import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { SETTINGS_FILES, settingsRevision } from '../../src/streams/backup/format/names.ts';
import { revisionToMs } from '../../src/base/times.ts';
import { until } from '../integration/data-directory.ts';
import { TODAY } from './builds.ts';
import { backupText, keyFlags } from './encryption.ts';
import type { Nodes } from './nodes.ts';
import type { State } from './stored-state.ts';
import { initAdmin } from './users.ts';

/** Resolves when the first full copy is whole, so later writes go into files of changes. */
export async function startBackup(nodes: Nodes, address: string, key?: string): Promise<void> {
  fs.mkdirSync(address);
  await nodes.ask('management', 'PUT', '/backup', { body: { address, key } });
  await restorable(nodes, 0);
}

/** Ends the backup when it has the revision. A copy of the data then writes to no folder. */
export async function backUpTo(nodes: Nodes, revision: number): Promise<void> {
  await restorable(nodes, Math.floor(revisionToMs(revision)));
  await nodes.ask('management', 'DELETE', '/backup');
}

/**
 * A backup looks for changes of its settings once a second, apart from the keys. Resolves when its
 * newest file of settings has all these texts and can be restored.
 */
export async function backUpSettings(nodes: Nodes, address: string, texts: readonly string[]): Promise<void> {
  let newest = '';
  await until('the backup has the settings', async () => {
    const folder = join(address, SETTINGS_FILES);
    const names = (fs.existsSync(folder) ? fs.readdirSync(folder) : []).filter((name) => /^\d+\.json$/.test(name));
    newest = SETTINGS_FILES + (names.sort().at(-1) ?? '');
    const text = names.length === 0 ? '' : await backupText(address, newest);
    return texts.every((each) => text.includes(each));
  });
  await restorable(nodes, Math.floor(revisionToMs(settingsRevision(newest))));
}

function restorable(nodes: Nodes, beyondMs: number): Promise<void> {
  return until('the backup has caught up', async () => {
    await pause(100);
    const status = await nodes.ask<{ restorableUntil?: string | null }>('management', 'GET', '/backup');
    return Date.parse(status.restorableUntil ?? '') > beyondMs;
  });
}

/** Starts a new node of today's build, and restores keys, schemas and users into it. */
export async function restore(nodes: Nodes, address: string): Promise<void> {
  await nodes.start(TODAY, ['n1']);
  await initAdmin(nodes);
  await nodes.ask('management', 'PUT', '/auth', { body: { enabled: true } });
  const flags = [
    '--to',
    'newest',
    '--with-users',
    '--timeout-ms',
    '120000',
    ...keyFlags('--key-file', dirname(address)),
  ];
  const { code, out, err } = await nodes.cairn(TODAY, ['restore', address, ...flags]);
  assert.equal(code, 0, out + err);
}

/**
 * Asserts that restored keys are the expected ones. They have new revisions. A backup of release 0.6.0
 * or earlier has a space for each line break between the tokens of JSON.
 */
export function assertRestored(found: State, expected: State): void {
  const restored = Object.entries(expected).map(([key, stored]) => {
    // A restore compacts the etcd keyspace, which changes its state.
    if (key === 'state{etcd}') return [key, found[key]];
    const isFlattened = stored.contentType === 'application/json' && found[key]?.value.includes('\n') === false;
    const line = isFlattened ? stored.value.replaceAll('\n', ' ') : stored.value;
    // A restore grants each lease anew. The user who restores becomes its owner.
    const value = key.startsWith('leases{etcd}') ? JSON.stringify({ ...JSON.parse(line), owner: 'admin' }) : line;
    return [key, { ...stored, value, revision: found[key]?.revision }];
  });
  assert.deepEqual(found, Object.fromEntries(restored));
}
