import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import type { PastVersion } from '../../../src/encoding/codec/versions.ts';
import type { Operation } from '../../../sim/checkers/operation.ts';
import { checkVersions } from '../../../sim/cluster/check-versions.ts';
import { Reached } from '../../../sim/cluster/reached.ts';

const write = { id: 1, client: 1, key: 'a', invoked: 1, returned: 2 };
/** Put @5, deleted @6, put @8 without an answer. */
const OPERATIONS: readonly Operation[] = [
  { ...write, call: { kind: 'put', value: 'one', condition: null }, outcome: { kind: 'written', revision: 5 } },
  { ...write, call: { kind: 'delete', condition: null }, outcome: { kind: 'deleted', revision: 6 } },
  { ...write, call: { kind: 'put', value: 'two', condition: null }, outcome: { kind: 'unknown' } },
];

function version(revision: number, value: string | null): PastVersion {
  const bytes = Buffer.from(value === null ? '' : JSON.stringify(value));
  return { revision, value: bytes, deleted: value === null, expired: false, expiresAtMs: 0, contentType: '' };
}

/** Checks a node that gives this list. */
function check(versions: readonly PastVersion[], minRevision = 1): Promise<void> {
  const service = { partitionCount: 1, versions: () => Promise.resolve({ versions, minRevision, done: true }) };
  const host = {
    name: 'n1',
    running: { node: { service, access: { known: { isRequired: false } } } },
  } as unknown as Host;
  return checkVersions({ hosts: [host] }, OPERATIONS, new Reached());
}

test('a list of versions is right with all answered writes, and perhaps those without an answer', async () => {
  const [put, gone] = [version(5, 'one'), version(6, null)];
  await check([gone, put]);
  await check([version(8, 'two'), gone, put]);
  await check([gone], 5);
  await check([], 6);
});

test('it is wrong without an answered write, with a value that nobody wrote, and in another order', async () => {
  const [put, gone] = [version(5, 'one'), version(6, null)];
  await assert.rejects(check([gone]), /a on n1: expected one @5, found nothing/);
  await assert.rejects(check([put]), /expected a delete @6, found nothing/);
  await assert.rejects(check([version(7, 'three'), gone, put]), /nobody wrote three @7/);
  await assert.rejects(check([gone, version(5, 'two')]), /expected one @5, found two/);
  await assert.rejects(check([put, gone]), /@6 is listed after @5/);
});
