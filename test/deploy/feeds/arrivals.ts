import assert from 'node:assert/strict';
import { gunzipSync } from 'node:zlib';
import type { BackupTarget } from '../../../src/ports/backup-target.ts';

export interface Change {
  readonly key: string;
  /** Null for a delete. */
  readonly value: string | null;
  readonly revision: number;
}

/** A message or a file. Everything up to `revision` has been sent with it or before it. */
export interface Batch {
  readonly revision: number;
  readonly changes: readonly Change[];
}

interface Message {
  readonly type: string;
  readonly data: {
    readonly feed: string;
    readonly run: number;
    readonly revision: number;
    readonly changes: readonly { type: string; key: string; value?: string; revision: number }[];
  };
}

/** The batch in the body of a webhook or of a NATS message. */
export function batchOfMessage(message: unknown, feed: string): Batch {
  const { type, data } = message as Message;
  assert.deepEqual([type, data.feed, data.run], ['cairn.changes', feed, 1]);
  const changes = data.changes.map((change) => {
    assert.equal(change.type, change.value === undefined ? 'delete' : 'put');
    return { key: change.key, value: change.value ?? null, revision: change.revision };
  });
  return { revision: data.revision, changes };
}

/** The files `changes/F-T.ndjson.gz` of a feed or a backup, in the order of their names. They must leave no gap. */
export async function batchesOfFiles(target: BackupTarget, prefix: string): Promise<Batch[]> {
  const batches: Batch[] = [];
  let reach = 0;
  for (const { name } of await target.list('changes/')) {
    const [from, to] = /^changes\/(\d+)-(\d+)\.ndjson\.gz$/.exec(name)!.slice(1).map(Number) as [number, number];
    assert.ok(reach === 0 || from <= reach, `expected a file that begins at @${reach} or before, found ${name}`);
    reach = Math.max(reach, to);
    const lines = gunzipSync((await target.read(name))!)
      .toString()
      .split('\n');
    const changes = lines.filter((line) => line !== '').map(changeOfLine);
    batches.push({ revision: to, changes: changes.filter(({ key }) => key.startsWith(prefix)) });
  }
  return batches;
}

function changeOfLine(line: string): Change {
  const found = JSON.parse(line) as { key?: string; delete?: string; value?: string; revision: number };
  return { key: (found.key ?? found.delete)!, value: found.value ?? null, revision: found.revision };
}

export function reachOf(batches: readonly Batch[]): number {
  return batches.reduce((reach, { revision }) => Math.max(reach, revision), 0);
}

/**
 * What a receiver handles that skips all changes up to the highest `revision` of the batches before.
 * Asserts that they come in order, and that no revision is split over batches.
 */
export function firstArrivals(batches: readonly Batch[]): Change[] {
  const handled: Change[] = [];
  let reach = 0;
  for (const { revision, changes } of batches) {
    for (const change of changes.filter((each) => each.revision > reach)) {
      assert.ok(change.revision <= revision, `expected changes up to @${revision}, found @${change.revision}`);
      assert.ok(change.revision >= (handled.at(-1)?.revision ?? 0), `${change.key} @${change.revision} came too late`);
      handled.push(change);
    }
    reach = Math.max(reach, revision);
  }
  return handled;
}
