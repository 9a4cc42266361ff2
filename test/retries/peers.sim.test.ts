import assert from 'node:assert/strict';
import { test } from 'node:test';
import { plantMutations } from '../../src/base/mutations.ts';
import { peerWire } from '../../src/encoding/codec/peer-protocol.ts';
import { MIRROR_ROWS } from './mirror-rows.ts';
import { PEER_ROWS } from './peer-rows.ts';
import { trialsOf } from './row.ts';

for (const { name, kind, trial } of trialsOf({ ...PEER_ROWS, ...MIRROR_ROWS })) {
  const rpc = peerWire.Rpc[name.split(' ')[1] as keyof typeof peerWire.Rpc];
  test(`Rule returned-call-changes-nothing: ${name} is ${kind}`, (t) => trial(t, rpc));
}

test('a trial fails if the leader ignores the fence of a delayed attempt', async (t) => {
  plantMutations(['setting-epoch-unchecked']);
  t.after(() => plantMutations([]));
  const { trial } = PEER_ROWS['peer MEMBERSHIP (weight)']!;
  await assert.rejects(trial!(t, peerWire.Rpc.MEMBERSHIP), /a delayed attempt has undone the later change/);
});
