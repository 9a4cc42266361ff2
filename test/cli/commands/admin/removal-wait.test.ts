import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterStatus, NodeEntry } from '../../../../src/base/cluster-json.js';
import { awaitedByRemoval } from '../../../../src/cli/commands/admin/node-command.js';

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
