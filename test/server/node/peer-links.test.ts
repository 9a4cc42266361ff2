import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SILENT_LOGGER } from '../../../src/base/logger.ts';
import { listen } from '../../../src/server/node/peer-links.ts';

test('a peer that closes its connections during a split is not taken for a crashed leader', async () => {
  let isHolding = true;
  let onPeerGone!: (peer: string) => void;
  const suspects: string[] = [];
  const peers = { listen: (listeners: { onPeerGone: typeof onPeerGone }) => void ({ onPeerGone } = listeners) };
  const host = { peerGone: (peer: string) => suspects.push(peer) };
  const options = { logger: SILENT_LOGGER, isHolding: () => isHolding };
  await listen(
    options as never,
    { known: { missingMembers: [] }, peers, directory: { start() {} } } as never,
    host as never,
    {} as never,
    () => {},
  );
  onPeerGone('n2');
  isHolding = false;
  onPeerGone('n3');
  assert.deepEqual(suspects, ['n3']);
});
