// The closed keyspace that one run of an import writes.

import { randomBytes } from 'node:crypto';
import { ETCD_KEYS, ETCD_LEASES } from '../../../../base/etcd-keys.ts';
import { ClientError } from '../../../../client/errors.ts';
import type { CairnClient } from '../../../../client/index.ts';
import {
  ALL_ETCD_KEYS,
  etcdKeyOf,
  leaseIdOf,
  MAX_ETCD_KEY_BYTES,
  valueToStore,
} from '../../../../database/commands/etcd/layout.ts';
import { MIN_LEASE_SECONDS } from '../../../../database/commands/etcd/leases.ts';
import {
  IMPORT_ACTION,
  type EtcdResult,
  type EtcdWrite,
  type KeyValue,
  type LeaseId,
} from '../../../../encoding/codec/etcd-messages.ts';
import type { Fields } from '../../../../encoding/codec/etcd-protocol.ts';
import { UsageError } from '../../../exit-code.ts';
import { keyCell } from '../../../terminal/output.ts';
import { presentKeys } from '../../backup/present-keys.ts';
import { enableKeyspace, throwUnless, writeEtcd } from '../keyspace-calls.ts';

const MAX_SHOWN_KEY_LENGTH = 200;

export class Target {
  readonly run: string = randomBytes(8).toString('hex');
  readonly #client: CairnClient;

  constructor(client: CairnClient) {
    this.#client = client;
  }

  /** Closes an empty keyspace, or replaces the run of an unfinished import from the same source. */
  async begin(source: string, sourceRevision: number): Promise<void> {
    const write = { importStep: { action: IMPORT_ACTION.begin, source, sourceRevision } };
    try {
      await this.#write(write);
    } catch (error) {
      throwUnless('not_enabled', error);
      await enableKeyspace(this.#client);
      await this.#write(write);
    }
  }

  /** Replaces the run of any unfinished import. */
  async beginAbort(): Promise<void> {
    await this.#write({ importStep: { action: IMPORT_ACTION.abort } });
  }

  /** Resolves with the first revision that clients can read. */
  async open(sourceRevision: number): Promise<number> {
    return (await this.#write({ importStep: { action: IMPORT_ACTION.open, sourceRevision } })).revision;
  }

  /** Rejects with `import_replaced`, like every write, if another run has begun. */
  async checkRun(): Promise<void> {
    await this.#write({ txn: {} });
  }

  async *keys(): AsyncGenerator<Uint8Array, void> {
    for await (const { keyBytes } of presentKeys(this.#client, ETCD_KEYS)) yield etcdKeyOf(keyBytes);
  }

  async count(): Promise<number> {
    return (await this.#client.count({ prefix: ETCD_KEYS.startKey })).count;
  }

  /** Resolves with true if the stored key differed in its value or in a field. */
  async put({ key, value, createRevision, version, lease }: KeyValue): Promise<boolean> {
    if (key.length > MAX_ETCD_KEY_BYTES) {
      const problem = `expected at most ${MAX_ETCD_KEY_BYTES} bytes, found ${key.length}`;
      throw new UsageError(`the key ${quotedKey(key)} is too long: ${problem}; delete or rename it in etcd`);
    }
    const restore = { key, ...valueToStore(value), createRevision, version, lease };
    try {
      return (await this.#write({ restore })).isSame !== true;
    } catch (error) {
      if (error instanceof ClientError) error.message = `cannot import the key ${quotedKey(key)}: ${error.message}`;
      throw error;
    }
  }

  async delete(key: Uint8Array): Promise<void> {
    await this.#write({ txn: { success: [{ requestDeleteRange: { key } }] } });
  }

  async leases(): Promise<LeaseId[]> {
    const ids: LeaseId[] = [];
    for await (const { keyBytes } of presentKeys(this.#client, ETCD_LEASES)) ids.push(leaseIdOf(keyBytes));
    return ids;
  }

  async grant(ID: LeaseId, ttlSeconds: number): Promise<void> {
    const grant = { ID, TTL: Math.max(ttlSeconds, MIN_LEASE_SECONDS) };
    await this.#write({ grant }).catch((error: unknown) => throwUnless('lease_exists', error));
  }

  async revoke(ID: LeaseId): Promise<void> {
    const write = { revoke: { ID }, writable: [ALL_ETCD_KEYS] };
    const result = await this.#write(write).catch((error: unknown) => throwUnless('lease_not_found', error));
    if (result?.isPartial === true) await this.revoke(ID);
  }

  #write(write: Fields<EtcdWrite>): Promise<EtcdResult> {
    return writeEtcd(this.#client, { ...write, importRun: this.run });
  }
}

export function quotedKey(key: Uint8Array): string {
  return JSON.stringify(keyCell(key).slice(0, MAX_SHOWN_KEY_LENGTH));
}
