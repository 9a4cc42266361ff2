import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { inspect } from 'node:util';
import type { HasHeader } from '../../../src/encoding/codec/etcd-messages.ts';
import { GRPC_CODES } from '../../../src/ports/grpc.ts';
import {
  GrpcError,
  type EtcdClient,
  type MethodName,
  type RequestOf,
  type ResponseOf,
} from '../../../bench/runner/etcd-client.ts';
import { bytes } from './random-requests.ts';
import { RevisionMap } from './revision-map.ts';

export const ALL_KEYS = { key: bytes('\0'), rangeEnd: bytes('\0') };

const IDS = new Set(['clusterId', 'memberId', 'raftTerm']);
/** Difference "the order of leases and of their keys". */
const UNORDERED = new Set(['leases', 'keys']);
const MAX_SHOWN_BYTES = 40;

/** Sends each call to etcd and to a node of Cairn, and requires the same outcome. Callers see only etcd's revisions. */
export class StorePair {
  readonly etcd: EtcdClient;
  readonly nodes: readonly EtcdClient[];
  readonly revisions = new RevisionMap();
  /** All requests so far, for the report of a failure. */
  readonly requests: { readonly name: string; readonly node: number; readonly request: object }[] = [];
  compactRevision = 0;

  constructor(etcd: EtcdClient, nodes: readonly EtcdClient[]) {
    this.etcd = etcd;
    this.nodes = nodes;
  }

  /** Removes all keys, leases and history, so that a test does not depend on earlier tests. */
  async clear(): Promise<void> {
    for (const client of [this.etcd, this.nodes[0]!]) {
      for (const { ID } of (await client.call('LeaseLeases', {})).leases) await client.call('LeaseRevoke', { ID });
      await client.call('DeleteRange', ALL_KEYS);
    }
    await this.call('Put', { key: bytes('first') });
    await this.call('DeleteRange', ALL_KEYS);
    await this.compact(this.revisions.current);
  }

  async compact(revision: number): Promise<void> {
    if ((await this.call('Compact', { revision })) !== null) this.compactRevision = revision;
  }

  /** Resolves with etcd's response, or with null if both stores reject the call. */
  async call<Name extends MethodName>(
    name: Name,
    request: RequestOf<Name>,
    node = this.requests.length % this.nodes.length,
  ): Promise<ResponseOf<Name> | null> {
    this.requests.push({ name, node, request });
    const [expected, found] = await Promise.all([
      this.etcd.call(name, request).catch(rejectionOf),
      this.nodes[node]!.call(name, this.revisions.toCairn(request)).catch(rejectionOf),
    ]);
    if (!(expected instanceof GrpcError || found instanceof GrpcError)) {
      this.revisions.observe((expected as HasHeader).header.revision, (found as HasHeader).header.revision);
    }
    this.assertSame(found, expected);
    return expected instanceof GrpcError ? null : expected;
  }

  assertSame(ofCairn: unknown, ofEtcd: unknown): void {
    assert.deepEqual(this.revisions.toEtcd(comparable(ofCairn)), comparable(ofEtcd));
  }
}

/** On a busy machine, either store can lose its leader. The outcome of the call is then unknown. */
export function isUnavailable(error: unknown): boolean {
  return error instanceof GrpcError && error.code === GRPC_CODES.unavailable;
}

function rejectionOf(error: unknown): GrpcError {
  if (error instanceof GrpcError && !isUnavailable(error)) return error;
  throw error;
}

export function shown(message: unknown): string {
  return inspect(comparable(message), { depth: null, breakLength: 120 });
}

/** A readable copy of a message, without default values and without what may differ between the stores. */
function comparable(value: unknown, field = ''): unknown {
  if (IDS.has(field)) return Boolean(value);
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof GrpcError) return { code: value.code, message: value.message };
  if (value instanceof Uint8Array) return textOf(Buffer.from(value));
  if (Array.isArray(value)) {
    const items = value.map((each) => comparable(each));
    if (items.length === 0) return null;
    return UNORDERED.has(field) ? items.map((each) => inspect(each)).sort() : items;
  }
  const fields: Record<string, unknown> = { ...value };
  // Difference "`header.revision`": etcd leaves the header of a nested Txn empty.
  if (field === 'responseTxn') fields['header'] = null;
  // The remaining time depends on the moment of the call.
  if (fields['grantedTTL'])
    fields['TTL'] = Number(fields['TTL']) > 0 && Number(fields['TTL']) <= Number(fields['grantedTTL']);
  const entries = Object.entries(fields).map(([name, each]) => [name, comparable(each, name)]);
  return Object.fromEntries(entries.filter(([, each]) => each));
}

function textOf(content: Buffer): string {
  if (content.length <= MAX_SHOWN_BYTES) return content.toString('latin1');
  const digest = createHash('sha1').update(content).digest('base64');
  return `${content.toString('latin1', 0, 10)}... (${content.length} bytes, ${digest})`;
}
