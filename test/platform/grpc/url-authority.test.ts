import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { test } from 'node:test';
import { DEFAULT_GRPC_LIMITS, type GrpcLimits } from '../../../src/platform/grpc/limits.ts';
import { GO_PREFACE, repairFirstCall } from '../../../src/platform/grpc/url-authority.ts';

const ACK = '000000040100000000';
const PING = `000008060000000000${'00'.repeat(8)}`;
/** The pseudo-headers of a call of Status with the authority `http://127.0.0.1:36171`. */
const HEADERS =
  '00002d0104000000018386459760a924882d9dcb6571afa066a925a87510ac6e48d36a3f41909d29aee30c044eae05c0b86e32e05d0f';
const REPAIRED = HEADERS.replace('e30c', 'e2cb');

/** Resolves with the frames that `node:http2` would read, in hex, or with 'closed'. */
function passed(hex: string, chunkBytes: number, limits: Partial<GrpcLimits> = {}): Promise<string> {
  const socket = new Duplex({ read() {}, write() {}, readableObjectMode: true });
  const bytes = Buffer.from(hex, 'hex');
  for (let at = 0; at < bytes.length; at += chunkBytes) socket.push(bytes.subarray(at, at + chunkBytes));
  const handedOver = new Promise<Buffer>((resolve) => {
    repairFirstCall(socket as Socket, { ...DEFAULT_GRPC_LIMITS, ...limits }, resolve);
  });
  return Promise.race([
    handedOver.then((first) => first.toString('hex', GO_PREFACE.length)),
    once(socket, 'close').then(() => 'closed'),
  ]);
}

test('a URL as authority is repaired and the acknowledgement is removed, in any order and any chunks', async () => {
  for (let size = 1; size <= 80; size++) {
    assert.equal(await passed(ACK + HEADERS, size), REPAIRED);
    assert.equal(await passed(HEADERS + PING + ACK, size), REPAIRED + PING);
  }
});

test('all other first frames of a connection stay unchanged', async () => {
  const data = HEADERS.replace('2d01', '2d00');
  const otherField = HEADERS.replace('4190', '7a90');
  const truncated = '000003010400000001838645';
  for (const frame of [PING, ACK, data, otherField, truncated]) assert.equal(await passed(ACK + frame, 1), frame);
});

test('a connection without a call is handed over, with its incomplete frame', async () => {
  assert.equal(await passed(`${ACK}0000`, 100, { firstCallTimeoutMs: 1 }), '0000');
});

test('a connection that does not acknowledge the settings is closed', async () => {
  assert.equal(await passed(HEADERS, 100, { prefaceTimeoutMs: 1 }), 'closed');
  assert.equal(await passed(PING.repeat(10) + ACK, 1, { maxHandshakeBytes: 100 }), 'closed');
});
