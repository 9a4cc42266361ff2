import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import type { ClusterStatus, MembersStatus, NodeEntry } from '../../../../src/base/cluster-json.ts';
import { awaitedByRemoval, confirmCopies, throwIfCancelled } from '../../../../src/cli/commands/admin/node-command.ts';

function awaited(target: Partial<NodeEntry>, leader: string | null = 'n1'): string {
  const members = {
    nodes: [
      { id: 'n3', state: 'leaving', toCome: 0 },
      { id: 'n4', state: 'active', toCome: 1 },
    ],
  };
  const status = { nodes: [{ id: 'n4', state: 'connected', ...target }], partitions: [{ leader }], members };
  return awaitedByRemoval(status as unknown as ClusterStatus, ['n3']);
}

test('a removal that waits names the obstacle', () => {
  assert.equal(awaited({}), 'the data to be copied to n4');
  assert.match(awaited({ state: 'not_reached' }), /start or remove n4/);
  assert.match(awaited({ slow: { cause: 'disk_full', isRecovering: false } }), /free disk space on n4/);
  assert.match(awaited({ state: 'not_reached' }, null), /leader.*unreachable: n4/);
});

test('an undrain ends the wait for a removal, but an outdated map does not', () => {
  const leavingEpochs = new Map<string, number>();
  const poll = (epoch: number, state: string): void =>
    throwIfCancelled({ epoch, nodes: [{ id: 'n3', state }] } as unknown as MembersStatus, ['n3'], leavingEpochs);
  poll(1, 'active');
  poll(2, 'leaving');
  poll(1, 'active');
  assert.throws(() => poll(3, 'active'), /removal of n3 was cancelled/);
});

test('a removal says how many copies remain, also before the cluster has its first map', async () => {
  const voters = ['n1', 'n2', 'n3'];
  const nodes = voters.map((id) => ({ id, state: 'connected' }));
  const status = { nodes, partitions: [{ leader: 'n1', voters }], members: null } as unknown as ClusterStatus;
  const terminal = { stdin: new PassThrough(), stdout: new PassThrough(), stderr: new PassThrough(), environment: {} };
  await confirmCopies(terminal, {} as never, status, 'Remove', ['n2', 'n3']);
  assert.match(String(terminal.stderr.read()), /only 1 copy instead of 3/);
});
