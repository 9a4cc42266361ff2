import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEFAULT_TCP_LIMITS } from '../../src/api/binary/limits.js';
import { commandOf } from '../../src/api/binary/requests.js';
import { decodeRequest } from '../../src/codec/client-protocol.js';
import { FRAME_HEADER_BYTES } from '../../src/codec/frame.js';
import { encodeCommandFrame, type CommandFields } from '../../src/commands/command-codec.js';

const CHECKS = { partitionCount: 64, limits: DEFAULT_TCP_LIMITS, checkJson: () => null };

test('a leader takes every ttl that another node has taken from a client', () => {
  for (const ttl of [{ fractionalTtlSeconds: 0.25 }, { ttlSeconds: 1e9 }, { ttlSeconds: 0xffff_ffff }]) {
    const put = { key: Buffer.from('a'), value: Buffer.from('1'), ...ttl };
    const requests: CommandFields[] = [{ put }, { batch: { operations: [{ put }] } }, { txn: { success: [{ put }] } }];
    for (const request of requests) {
      const frame = Buffer.from(encodeCommandFrame(1, commandOf(request, CHECKS).command));
      const { command } = commandOf(decodeRequest(frame, FRAME_HEADER_BYTES, frame.length), CHECKS);
      const [operation] =
        command.kind === 'batch' ? command.operations : command.kind === 'txn' ? command.success : [command];
      assert.ok(operation?.kind === 'put');
      assert.equal(operation.expiry.ttlSeconds, Object.values(ttl)[0]);
    }
  }
});
