import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  SnapshotInstalls,
  type SnapshotInstallsOptions,
} from '../../../../src/replication/groups/host/snapshot-installs.ts';
import type { ReplicaImporter } from '../../../../src/storage/engine/snapshot/replica-importer.ts';
import type { SnapshotMessage } from '../../../../src/replication/raft/message.ts';
import type { Group } from '../../../../src/replication/groups/group.ts';

test('Rule new-directory-new-member: a snapshot for the member that a node was before is refused, and the next one is taken', () => {
  const heard: number[] = [];
  // Like a real core.
  const step = ({ to }: SnapshotMessage): void => void (to === 9 && heard.push(to));
  const group = { partition: 1, isInstalling: false, raft: { id: 9, step } } as unknown as Group;
  const turns = { schedule: () => undefined };
  const installs: SnapshotInstalls = new SnapshotInstalls({
    groups: [group],
    turns,
    collect: () => installs.judged(group, 'stale'),
  } as unknown as SnapshotInstallsOptions);
  const importer = { abort: () => Promise.resolve() } as ReplicaImporter;
  assert.throws(() => installs.received(group, { to: 2 } as SnapshotMessage, importer), { code: 'unavailable' });
  void installs.received(group, { to: 9 } as SnapshotMessage, importer);
  assert.deepEqual(heard, [9]);
});
