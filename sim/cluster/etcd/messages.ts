// Translates the clients' requests into calls of a node, and the responses into results for the checkers.

import { CairnError } from '../../../src/base/errors.ts';
import { etcdPartition } from '../../../src/base/etcd-keys.ts';
import type { Identity } from '../../../src/database/access/identity.ts';
import type { Command } from '../../../src/database/commands/command.ts';
import { etcdError } from '../../../src/database/commands/etcd/errors.ts';
import { COMPARE_RESULT, COMPARE_TARGET, EVENT_TYPE, SORT_ORDER } from '../../../src/encoding/codec/etcd-messages.ts';
import type * as Wire from '../../../src/encoding/codec/etcd-messages.ts';
import { decodeEtcd, encodeEtcd, type Fields, type MessageName } from '../../../src/encoding/codec/etcd-protocol.ts';
import type { Node } from '../../../src/server/node/node.ts';
import type {
  Comparison,
  Item,
  KeyEvent,
  NativeWrite,
  Operation,
  Range,
  Request,
  Response,
  Result,
  Span,
  Txn,
} from '../../checkers/etcd/calls.ts';
import { KEY_PREFIX } from '../../checkers/etcd/timeline.ts';
import { deletionOf, putOf, putOperation, write, type WriteTarget } from '../../writing.ts';

/** A key with this ttl often expires while `enable` looks for keys. */
const NATIVE_TTL_SECONDS = 0.02;
/** With 2, 3, 4, 8 or 64 partitions, this key is outside the keyspace's partition. Deleting it changes nothing. */
const ABSENT_KEY = Array.from({ length: 20 }, (_, i) => `absent:${i}`).find((key) =>
  [2, 3, 4, 8, 64].every((partitions) => deletionOf(partitions, key).key.partition !== etcdPartition(partitions)),
)!;
const OPERAND_FIELDS = { create: 'createRevision', mod: 'modRevision', version: 'version' } as const;

/** Encodes and decodes a message, as a connection does. */
export function transmitted<Name extends MessageName>(
  name: Name,
  fields: Fields<Wire.EtcdMessages[Name]>,
): Wire.EtcdMessages[Name] {
  return decodeEtcd(name, encodeEtcd(name, fields));
}

/** Rejects with a CairnError. A response that reports an absent lease becomes a rejection too. */
export async function perform({ etcd, service }: Node, identity: Identity | null, request: Request): Promise<Response> {
  const [kv, leases] = [etcd.kv(identity), etcd.leases(identity)];
  switch (request.kind) {
    case 'enable':
      return responseOf({ header: await etcd.keyspace.enable() }, {});
    case 'native':
      return writeNatively(identity?.over(service) ?? service, request);
    case 'read': {
      const { range, revision, isSerializable: serializable } = request;
      const responseRange = await kv.range(
        transmitted('RangeRequest', { ...wireRange(range), revision, serializable }),
      );
      return responseOf(responseRange, resultOf({ responseRange }));
    }
    case 'put': {
      const responsePut = await kv.put(transmitted('PutRequest', wireOperation(request).requestPut!));
      return responseOf(responsePut, resultOf({ responsePut }));
    }
    case 'delete': {
      const deletion = transmitted('DeleteRangeRequest', wireOperation(request).requestDeleteRange!);
      const responseDeleteRange = await kv.deleteRange(deletion);
      return responseOf(responseDeleteRange, resultOf({ responseDeleteRange }));
    }
    case 'txn': {
      const responseTxn = await kv.txn(transmitted('TxnRequest', wireTxn(request)));
      return responseOf(responseTxn, resultOf({ responseTxn }));
    }
    case 'compact':
      return responseOf(await kv.compact({ revision: request.revision }), { hasWritten: true });
    case 'grant': {
      const granted = await leases.grant({ ID: request.id, TTL: request.ttlSeconds });
      return responseOf(granted, { hasWritten: true, ttlSeconds: granted.TTL });
    }
    case 'revoke':
      return responseOf(await leases.revoke({ ID: request.id }), { hasWritten: true });
    case 'keep-alive': {
      const renewed = await leases.keepAlive({ ID: request.id });
      if (renewed.TTL === 0) throw etcdError('lease_not_found');
      return responseOf(renewed, { ttlSeconds: renewed.TTL });
    }
    case 'time-to-live': {
      const found = await leases.timeToLive({ ID: request.id, keys: true });
      if (found.TTL === -1) throw etcdError('lease_not_found');
      return responseOf(found, { ttlSeconds: found.grantedTTL, keys: found.keys.map(textOf).sort() });
    }
    case 'list-leases': {
      const listed = await leases.list();
      return responseOf(listed, { leases: listed.leases.map(({ ID }) => ID).sort() });
    }
  }
}

export function wireSpan({ key, end }: Span): Wire.KeySpan {
  return { key: Buffer.from(key), rangeEnd: Buffer.from(end) };
}

export function eventOf({ type, kv, prevKv }: Wire.Event): KeyEvent {
  return { kind: type === EVENT_TYPE.put ? 'put' : 'delete', item: itemOf(kv), previous: prevKv && itemOf(prevKv) };
}

function wireRange({ limit = 0, only, isDescending, ...span }: Range): Fields<Wire.RangeRequest> {
  const sortOrder = isDescending === true ? SORT_ORDER.descend : SORT_ORDER.none;
  return { ...wireSpan(span), limit, sortOrder, keysOnly: only === 'keys', countOnly: only === 'count' };
}

function wireTxn({ comparisons, success, failure }: Txn): Fields<Wire.TxnRequest> {
  return {
    compare: comparisons.map(wireComparison),
    success: success.map(wireOperation),
    failure: failure.map(wireOperation),
  };
}

function wireComparison({ target, relation, operand, ...span }: Comparison): Fields<Wire.Compare> {
  const test = { target: COMPARE_TARGET[target], result: COMPARE_RESULT[relation] };
  return { ...wireSpan(span), ...test, [OPERAND_FIELDS[target]]: operand };
}

function wireOperation(operation: Operation): Fields<Wire.RequestOp> {
  if (operation.kind === 'range') return { requestRange: wireRange(operation) };
  if (operation.kind === 'txn') return { requestTxn: wireTxn(operation) };
  const prevKv = operation.withPrevious;
  if (operation.kind === 'delete') return { requestDeleteRange: { ...wireSpan(operation), prevKv } };
  const { key, value, lease } = operation;
  const attachment = lease === 'unchanged' ? { ignoreLease: true } : { lease };
  return { requestPut: { key: Buffer.from(key), value: Buffer.from(value), prevKv, ...attachment } };
}

function responseOf({ header: { revision } }: Wire.HasHeader, result: Result): Response {
  return { kind: 'response', revision, result };
}

function resultOf(response: Wire.ResponseOp): Result {
  const { responseRange: range, responsePut: put, responseDeleteRange: deletion, responseTxn: txn } = response;
  if (range) return { items: range.kvs.map(itemOf), more: range.more, count: range.count };
  if (put) return { items: put.prevKv ? [itemOf(put.prevKv)] : [], hasWritten: true };
  if (deletion)
    return { items: deletion.prevKvs.map(itemOf), count: deletion.deleted, hasWritten: deletion.deleted > 0 };
  const results = txn!.responses.map(resultOf);
  return { succeeded: txn!.succeeded, results, hasWritten: results.some(({ hasWritten }) => hasWritten) };
}

function itemOf({ key, value, createRevision: create, modRevision: mod, version, lease }: Wire.KeyValue): Item {
  return { key: textOf(key), value: textOf(value), create, mod, version, lease };
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('latin1');
}

/** A command with several writes must have a put, because only a single deletion reports whether it has found a key. */
async function writeNatively(service: WriteTarget, request: NativeWrite): Promise<Response> {
  const answer = await write(service, commandOf(request, service.partitionCount));
  if (answer instanceof CairnError) throw answer;
  for (const result of answer.results ?? []) if (result instanceof CairnError) throw result;
  const hasWritten = answer.deleted === true || request.writes.some(({ value }) => value !== null);
  return responseOf({ header: answer }, { hasWritten });
}

function commandOf({ form, writes }: NativeWrite, partitions: number): Command {
  const operations = writes.map(({ key, value }) =>
    value === null ? deletionOf(partitions, KEY_PREFIX + key) : putOperation(partitions, KEY_PREFIX + key, value),
  );
  const first = operations[0]!;
  const { key } = first;
  const { value } = writes[0]!;
  switch (form) {
    case 'single':
      return first;
    case 'ttl':
      return putOf(partitions, key.bytes, value!, { ttlSeconds: NATIVE_TTL_SECONDS });
    case 'patch':
      return { kind: 'patch', format: 'merge', key, patch: Buffer.from(value!), expiry: null, condition: null };
    case 'batch':
      return { kind: 'batch', operations, mayShare: true };
    case 'txn':
      return { kind: 'txn', compares: [], success: operations, failure: [] };
    case 'two-phase': {
      const success = [...operations, deletionOf(partitions, ABSENT_KEY)];
      // The order of the keys varies, so that either partition can be the primary.
      return { kind: 'txn', compares: [], success: value!.length % 2 === 0 ? success : success.reverse(), failure: [] };
    }
  }
}
