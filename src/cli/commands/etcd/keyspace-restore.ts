// The part of a restore that concerns the etcd keyspace. Ordinary writes would lose etcd's fields, and may not touch
// the leases. So the first line of the keyspace enables it, and each key is written with the fields of its line. The
// leases come last, so that each has its full ttl however long the restore takes. A final Compact makes clients list
// again. Every step is safe to repeat.

import { startsWith } from '../../../base/bytes.js';
import { ETCD_KEYS, ETCD_LEASES, ETCD_STATE, etcdKindOf } from '../../../base/etcd-keys.js';
import { ALL_KEYS, keyBehind, without, type KeyRange } from '../../../base/key-ranges.js';
import { REVISIONS_PER_MS } from '../../../base/times.js';
import type { CairnClient } from '../../../client/index.js';
import { etcdKeyOf, leaseIdOf, NO_LEASE } from '../../../database/commands/etcd/layout.js';
import { MIN_LEASE_SECONDS } from '../../../database/commands/etcd/leases.js';
import { storedType } from '../../../database/commands/put.js';
import type { LeaseId } from '../../../encoding/codec/etcd-messages.js';
import type { PastItem, PastValue } from '../../../streams/backup/format/file-reader.js';
import type { Difference } from '../../../streams/backup/restore/differences.js';
import type { PastState } from '../../../streams/backup/restore/past-state.js';
import { missingRight } from '../../exit-code.js';
import { revisionNow } from '../backup/present-keys.js';
import { enableKeyspace, keyspaceRevision, throwUnless, writeEtcd } from './keyspace-calls.js';

const GRANTS_AT_ONCE = 500;

export interface KeyspaceRestoreOptions {
  /** The revision of the backup that is restored. */
  readonly revision: number;
  /** False for a prefix, which gets only the leases of its own keys. */
  readonly isWhole: boolean;
  /** As in WriteOptions. */
  readonly beganAt: number | null;
  readonly isDry: boolean;
  readonly open: (span: KeyRange) => Promise<PastState>;
  readonly say: (text: string) => void;
}

export class KeyspaceRestore {
  /** True once a line of the backup has shown that it has the keyspace. */
  hasBegun = false;
  readonly #client: CairnClient;
  readonly #options: KeyspaceRestoreOptions;
  /** Null until the cluster was asked. */
  #isEnabled: boolean | null = null;
  /** How far the revisions of the cluster are behind the revision of the backup. */
  #lag = 0;
  readonly #ttlSeconds = new Map<LeaseId, number>();
  readonly #leasesToGrant = new Set<LeaseId>();

  constructor(client: CairnClient, options: KeyspaceRestoreOptions) {
    this.#client = client;
    this.#options = options;
  }

  /** Removes the state and the leases from a page. When it resolves, the cluster accepts the page's etcd keys. */
  async admit(page: readonly Difference[]): Promise<readonly Difference[]> {
    if (page.every(({ past }) => etcdKindOf(past.key) === null)) return page;
    this.#isEnabled ??= (await keyspaceRevision(this.#client)) !== null;
    const admitted: Difference[] = [];
    for (const difference of page) {
      const { key, value } = difference.past;
      const isReserved = etcdKindOf(key) === 'reserved' && (value === null ? this.#isEnabled : 'etcd' in value);
      if (!isReserved) admitted.push(difference);
      if (value?.etcd === undefined || (isReserved && !this.#options.isWhole)) continue;
      if (!this.hasBegun) await this.#begin(key);
      if (!startsWith(key, ETCD_LEASES.startKey)) continue;
      this.#noteTtl(difference.past);
      if (difference.nowRevision === 0) this.#leasesToGrant.add(leaseIdOf(key));
    }
    return admitted;
  }

  /** `key` is in the partition of the keyspace, and the user may read it. */
  async #begin(key: Uint8Array): Promise<void> {
    const { revision, isDry, say } = this.#options;
    this.hasBegun = true;
    if (!this.#isEnabled && isDry) return say('would enable the etcd keyspace');
    if (!this.#isEnabled) {
      await enableKeyspace(this.#client).catch((error: Error) => {
        error.message = `the backup has an etcd keyspace, which cannot be enabled here: ${error.message}`;
        throw error;
      });
      this.#isEnabled = true;
    }
    this.#lag = Math.max(0, revision - (await revisionNow(this.#client, key)));
    if (this.#lag === 0) return;
    const found = `the revisions of this cluster are ${Math.ceil(this.#lag / REVISIONS_PER_MS)} ms behind the backup`;
    say(`${found}, so each create_revision moves back by as much; restart the clients of the etcd API`);
  }

  /** Rejects with a ConflictError if the key has changed since the restore began. */
  async put(userKey: Uint8Array, { bytes, contentType, etcd }: PastValue): Promise<'written' | 'same'> {
    const { beganAt, isDry } = this.#options;
    const { createRevision, version, lease } = etcd!;
    if (isDry && !this.#isEnabled) return 'written';
    const restore = {
      key: etcdKeyOf(userKey),
      value: bytes,
      contentType: storedType(contentType),
      createRevision: Math.max(1, createRevision - this.#lag),
      version,
      lease,
      unchangedSince: beganAt ?? 0,
      isDry,
    };
    const { isSame } = await writeEtcd(this.#client, { restore });
    if (lease !== NO_LEASE) this.#leasesToGrant.add(lease);
    return isSame === true ? 'same' : 'written';
  }

  /** Call it after the last key. */
  async finish(): Promise<void> {
    if (!this.hasBegun || this.#options.isDry) return;
    const ids = [...this.#leasesToGrant];
    if (ids.some((id) => !this.#ttlSeconds.has(id))) await this.#readTtls();
    for (let i = 0; i < ids.length; i += GRANTS_AT_ONCE) {
      await Promise.all(ids.slice(i, i + GRANTS_AT_ONCE).map((id) => this.#grant(id)));
    }
    const revision = (await keyspaceRevision(this.#client))!;
    await writeEtcd(this.#client, { compact: { revision } }).catch((error: unknown) => throwUnless('compacted', error));
    this.#options.say(`the etcd keyspace is compacted at revision ${revision}, so that its clients list again`);
  }

  async #grant(id: LeaseId): Promise<void> {
    // A lease that was ending has the ttl 0. A backup that was taken during another restore may lack the lease.
    const grant = { ID: id, TTL: Math.max(this.#ttlSeconds.get(id) ?? 0, MIN_LEASE_SECONDS) };
    await writeEtcd(this.#client, { grant }).catch((error: unknown) => throwUnless('lease_exists', error));
  }

  async #readTtls(): Promise<void> {
    for await (const lease of itemsOf(await this.#options.open(ETCD_LEASES))) this.#noteTtl(lease);
  }

  #noteTtl({ key, value }: PastItem): void {
    if (value === null) return;
    const { ttl } = JSON.parse(Buffer.from(value.bytes).toString()) as { ttl: number };
    this.#ttlSeconds.set(leaseIdOf(key), ttl);
  }
}

type Scope = Pick<KeyspaceRestoreOptions, 'isWhole' | 'open'> & { readonly span: KeyRange };

/** Rejects if the restore includes the keyspace, and the user lacks the right for one of its steps. */
export async function checkKeyspaceRights(
  client: CairnClient,
  { write, isAdmin }: { readonly write: readonly KeyRange[]; readonly isAdmin: boolean },
  scope: Scope,
): Promise<void> {
  const mayWrite = without(ETCD_KEYS, write).length === 0;
  if ((mayWrite && isAdmin) || !(await includesKeyspace(scope))) return;
  if (!mayWrite) throw missingRight('write', 'write all keys under "{etcd}", which a restore of any etcd key needs');
  if ((await keyspaceRevision(client)) === null) throw missingRight('admin', 'enable the etcd keyspace');
}

async function includesKeyspace({ span, isWhole, open }: Scope): Promise<boolean> {
  const state = { startKey: ETCD_STATE, endKey: keyBehind(ETCD_STATE) };
  const keys = isWhole ? state : without(span, without(ALL_KEYS, [ETCD_KEYS]))[0];
  if (keys === undefined) return false;
  for await (const { value } of itemsOf(await open(keys))) if (value?.etcd !== undefined) return true;
  return false;
}

async function* itemsOf(first: PastState): AsyncGenerator<PastItem> {
  for (let past: PastState | null = first; past !== null; past = await past.rest()) {
    for (const pages of [past.unchanged(), past.lastChanges()]) for await (const page of pages) yield* page;
  }
}
