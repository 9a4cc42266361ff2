import assert from 'node:assert/strict';
import test from 'node:test';
import { clusterStatus, withEncryptionOfAll } from '../../../../src/server/api/management/cluster-status.ts';
import { WITHOUT_KEYS } from '../../../../src/server/api/management/encryption-progress.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { MemoryService } from '../../../database/service/memory-service.ts';

test('only connected nodes with keys are asked for their encryption, and a silent one gets none', async () => {
  const own = { ...new MemoryService().status(), encryption: WITHOUT_KEYS };
  const encryption = { key: '3fa94c21', neededKeys: ['3fa94c21'], bytesLeft: 7 };
  const up = { isUp: true, roundTripMs: 1 };
  const peers = [
    { ...up, nodeId: 'plain', encryption: WITHOUT_KEYS },
    { nodeId: 'down', isUp: false, roundTripMs: null },
    { ...up, nodeId: 'silent' },
    { ...up, nodeId: 'encrypted' },
  ];
  const asked: string[] = [];
  const { nodes } = await withEncryptionOfAll(clusterStatus({ ...own, peers }, true, null), (nodeId) => {
    asked.push(nodeId);
    if (nodeId === 'silent') return Promise.reject(new CairnError('deadline_exceeded', 'no answer'));
    return Promise.resolve(clusterStatus({ ...own, nodeId, encryption }, true, null));
  });
  assert.deepEqual(asked, ['silent', 'encrypted']);
  assert.deepEqual(
    nodes.map((node) => node.encryption),
    [WITHOUT_KEYS, WITHOUT_KEYS, undefined, undefined, encryption],
  );
});
