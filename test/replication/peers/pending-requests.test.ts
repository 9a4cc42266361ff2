import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeError } from '../../../src/encoding/codec/client-protocol.ts';
import { peerWire } from '../../../src/encoding/codec/peer-protocol.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { PendingRequests } from '../../../src/replication/peers/pending-requests.ts';
import { newCounters } from '../../../src/replication/peers/stats.ts';

function failedWith(body: Uint8Array): Promise<Uint8Array> {
  const requests = new PendingRequests('b', newCounters());
  return new Promise((resolve, reject) => {
    const id = requests.add({ deadlineMs: Infinity, onResponse: resolve, reject });
    requests.onResponse({ id, body, status: peerWire.AnswerStatus.FAILED });
  });
}

test('an error of the other node is rejected with its code and extras', async () => {
  const error = new CairnError('not_leader', 'n3 leads', { extra: { leader: 'n3' } });
  await assert.rejects(failedWith(encodeError(error)), { code: 'not_leader', extra: { leader: 'n3' } });
});

test("Rule bad-input-costs-one-connection: an error that can't be read leaves the outcome unknown", async () => {
  const unreadable = Uint8Array.of(0x0a, 0xff);
  await assert.rejects(failedWith(unreadable), { code: 'deadline_exceeded', extra: { outcome: 'unknown' } });
});
