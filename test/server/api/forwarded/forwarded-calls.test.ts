import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { ForwardedCalls } from '../../../../src/server/api/forwarded/forwarded-calls.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { SILENT_LOGGER } from '../../../../src/base/logger.ts';
import {
  decodeResponse,
  encodeRequestFrame,
  type RequestFields,
  type Response,
} from '../../../../src/encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../../../src/encoding/codec/frame.ts';
import { CALL } from '../../../../src/database/service/routing/routed-call.ts';
import { answerOf } from '../../../replication/peers/response-of.ts';
import { RoutingWorld } from '../../../database/service/routing/routing-world.ts';
import { DEFAULT_MEMORY_BUDGET_BYTES, MemoryBudget } from '../../../../src/ports/memory-budget.ts';

const key = Buffer.from('a');
const value = Buffer.from('{"a":1}');
const RUNS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 300);

function world(leader: string | null = 'n1'): RoutingWorld {
  const made = new RoutingWorld(1, ['n1', 'n2']);
  made.elect(leader);
  return made;
}

function bytesOf(request: RequestFields): Uint8Array {
  return encodeRequestFrame({ id: 1, ...request }).subarray(FRAME_HEADER_BYTES);
}

async function ask(at: RoutingWorld, body: Uint8Array): Promise<Response> {
  const question = { rpc: CALL.number, body, timeoutMs: 500 };
  const answer = answerOf(CALL, await at.run(at.node('n1').questions.handle(question, 'n2')));
  return decodeResponse(answer, 0, answer.length);
}

test('every kind of call that may be sent on is executed and answered', async () => {
  const at = world();
  at.node('n1').local.values.set('a', { value, revision: 5, expiresAtMs: 0, contentType: '' });
  const calls: readonly [string, RequestFields][] = [
    ['put', { put: { key, value } }],
    ['put', { put: { key, value, contentType: 'text/plain' } }],
    ['delete', { delete: { key } }],
    ['put', { patch: { key, patch: value } }],
    ['batch', { batch: { operations: [{ put: { key, value } }, { delete: { key: Buffer.from('{a}') } }] } }],
    ['get', { get: { key } }],
  ];
  for (const [kind, request] of calls) assert.equal((await ask(at, bytesOf(request))).body, kind);
  assert.equal(at.appended.length, 6);
});

test('what this node does not lead is refused with the leader that it knows', async () => {
  const writes: readonly RequestFields[] = [
    { put: { key, value } },
    { put: { key, value, ttlSeconds: 1 } },
    { delete: { key } },
    { batch: { operations: [{ put: { key, value } }] } },
  ];
  for (const leader of ['n2', null]) {
    const at = world(leader);
    for (const write of writes) {
      const { error } = await ask(at, bytesOf(write));
      assert.equal(error!.code, 'not_leader');
      assert.equal(error!.extra?.find(({ name }) => name === 'leader')?.text, leader ?? undefined);
    }
    assert.equal(at.appended.length, 0);
  }
});

test('an invalid call is answered as one', async () => {
  const at = world();
  const calls: readonly [string, RequestFields][] = [
    ['invalid_key', { put: { key: new Uint8Array(5000), value } }],
    ['invalid_request', { put: { key, value, fractionalTtlSeconds: -1 } }],
    ['invalid_request', { get: { key, consistency: 7 as 0 } }],
  ];
  for (const [code, request] of calls) assert.equal((await ask(at, bytesOf(request))).error?.code, code);
  assert.equal(at.appended.length, 0);
});

test('a kind that this node does not take is not implemented, and nothing is executed', async () => {
  const bodies: Record<string, Uint8Array> = {
    empty: new Uint8Array(0),
    // Field 2047 with no bytes.
    'a kind of a later version': new Uint8Array([...bytesOf({}), 0xfa, 0x7f, 0]),
    'a range': bytesOf({ range: {} }),
    'a multi-get': bytesOf({ multiGet: { keys: [key] } }),
  };
  for (const [what, body] of Object.entries(bodies)) {
    const at = world();
    await assert.rejects(ask(at, body), { code: 'not_implemented' }, what);
    assert.equal(at.appended.length, 0, what);
  }
});

test('a body that is cut is refused, and nothing is executed', async () => {
  const at = world();
  await assert.rejects(ask(at, bytesOf({ put: { key, value } }).subarray(0, 10)), { code: 'protocol_error' });
  assert.equal(at.appended.length, 0);
});

test('calls of all nodes together are bounded: more are refused, and there is room again later', async () => {
  const at = world();
  const { local } = at.node('n1');
  const calls = new ForwardedCalls({
    memory: new MemoryBudget(DEFAULT_MEMORY_BUDGET_BYTES, at.clock),
    local,
    map: at.node('n1'),
    clock: at.clock,
    logger: SILENT_LOGGER,
    requestTimeoutMs: 500,
    maxCalls: 2,
  });
  const put = bytesOf({ put: { key, value } });
  const first = ['n2', 'n3'].map((from) => calls.handle(put, from, 500));
  await assert.rejects(calls.handle(put, 'n2', 500), { code: 'overloaded' });
  await at.run(Promise.all(first));
  await at.run(calls.handle(put, 'n2', 500));
  assert.equal(at.appended.length, 3);
});

test('Rule bad-input-costs-one-connection: any bytes get an answer or a refusal', async () => {
  const good = bytesOf({ batch: { operations: [{ put: { key, value } }, { delete: { key } }] } });
  const random = fc.uint8Array({ maxLength: 200 });
  const damaged = fc
    .record({ at: fc.nat(good.length - 1), byte: fc.nat(255), cut: fc.nat(good.length) })
    .map(({ at, byte, cut }) => {
      const body = good.slice(0, cut);
      if (at < body.length) body[at] = byte;
      return body;
    });
  await fc.assert(
    fc.property(fc.oneof(random, damaged), async (body) => {
      await ask(world(), body).catch((error: unknown) => assert.ok(error instanceof CairnError));
    }),
    { numRuns: RUNS },
  );
});
