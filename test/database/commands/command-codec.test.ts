import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeRequestFrame } from '../../../src/encoding/codec/client-protocol.ts';
import { encodeCommandFrame, type CommandFields } from '../../../src/database/commands/command-codec.ts';
import { decodedCommand } from '../../server/api/binary/decoded-command.ts';

test('a leader takes every ttl that another node has taken from a client', () => {
  for (const ttl of [{ fractionalTtlSeconds: 0.25 }, { ttlSeconds: 1e9 }, { ttlSeconds: 0xffff_ffff }]) {
    const put = { key: Buffer.from('a'), value: Buffer.from('1'), ...ttl };
    const requests: CommandFields[] = [{ put }, { batch: { operations: [{ put }] } }, { txn: { success: [{ put }] } }];
    for (const request of requests) {
      const command = decodedCommand(encodeCommandFrame(1, decodedCommand(encodeRequestFrame({ id: 1, ...request }))));
      const [operation] =
        command.kind === 'batch' ? command.operations : command.kind === 'txn' ? command.success : [command];
      assert.ok(operation?.kind === 'put');
      assert.equal(operation.expiry.ttlSeconds, Object.values(ttl)[0]);
    }
  }
});
