// The part of a restore that concerns the etcd keyspace. Ordinary writes would lose etcd's fields, and may not touch
// the leases. So the first line of the keyspace enables it, and each key is written with the fields of its line. The
// leases come last, so that each has its full ttl however long the restore takes. A final Compact makes clients list
// again. Every step is safe to repeat.
//
// A backup from the time of an import has an incomplete copy. The restore then writes its keys as a run of that import,
// and leaves the keyspace closed. `cairn etcd import --finish` deletes surplus keys and copies the leases.

import { startsWith } from '../../../base/bytes.ts';
import { ETCD_KEYS, ETCD_LEASES, ETCD_STATE, etcdKindOf } from '../../../base/etcd-keys.ts';
import { ALL_KEYS, immediateSuccessor, without, type KeyRange } from '../../../base/key-ranges.ts';
import { REVISIONS_PER_MS } from '../../../base/times.ts';
import type { CairnClient } from '../../../client/index.ts';
import { etcdError } from '../../../database/commands/etcd/errors.ts';
import { etcdKeyOf, leaseIdOf, NO_LEASE, type UnfinishedImport } from '../../../database/commands/etcd/layout.ts';
import { MIN_LEASE_SECONDS } from '../../../database/commands/etcd/leases.ts';
import type { LeaseId } from '../../../encoding/codec/etcd-messages.ts';
import { storedType } from '../../../encoding/codec/stored-type.ts';
import type { PastItem, PastValue } from '../../../streams/backup/format/file-reader.ts';
import type { Difference } from '../../../streams/backup/restore/differences.ts';
import { allPages, type PastState } from '../../../streams/backup/restore/past-state.ts';
import { missingRight, UsageError } from '../../exit-code.ts';
import { revisionNow } from '../backup/present-keys.ts';
import { Target } from './import/target.ts';
import {
  enableKeyspace,
  keyspaceRevision,
  keyspaceState,
  throwUnless,
  writeEtcd,
  type KeyspaceState,
} from './keyspace-calls.ts';

const GRANTS_AT_ONCE = 500;
const STATE_RANGE: KeyRange = { startKey: ETCD_STATE, endKey: immediateSuccessor(ETCD_STATE) };
const UNFINISHED = 'the backup has an unfinished import of etcd';
const HOW_TO_OPEN =
  'To open it to clients, run `cairn etcd import --from URL --finish`, or `cairn etcd import --abort`';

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
  #state: KeyspaceState | null = null;
  #isPrepared = false;
  /** Set if the backup has an unfinished import. */
  #import: Target | null = null;
  /** How far the revisions of the cluster are behind the revision of the backup. */
  #lag = 0;
  readonly #ttlSeconds = new Map<LeaseId, number>();
  /** The leases of the backup that the cluster lacks. */
  readonly #missingLeases: LeaseId[] = [];
  readonly #leasesOfKeys = new Set<LeaseId>();

  constructor(client: CairnClient, options: KeyspaceRestoreOptions) {
    this.#client = client;
    this.#options = options;
  }

  /** Lets a restore of all keys fail before its first write, if the keyspace of the cluster cannot take the backup. */
  async prepareIfPresent(): Promise<void> {
    if ((await this.#client.getRaw(ETCD_STATE)) !== null) await this.#prepare();
  }

  /** Reads the backup's state separately, because its last change may come after the keys. */
  async #prepare(): Promise<void> {
    if (this.#isPrepared) return;
    this.#isPrepared = true;
    const { isDry, open, say } = this.#options;
    this.#state ??= await keyspaceState(this.#client);
    const unfinished = await unfinishedImport(await open(STATE_RANGE));
    if (unfinished === null && this.#state === 'importing') throw new UsageError(etcdError('importing').message);
    if (unfinished === null) return;
    this.#import = new Target(this.#client);
    if (isDry) return say(`${UNFINISHED}, so the restore would close the etcd keyspace, or fail if it is in use`);
    await this.#import.begin(unfinished.source, 0).catch((error: Error) => {
      error.message = `${UNFINISHED}: ${error.message}. Choose another time with --to, or other keys with --prefix`;
      throw error;
    });
    this.#state = 'importing';
  }

  get #isEnabled(): boolean {
    return this.#state !== 'disabled';
  }

  /** Removes the state and the leases from a page. When it resolves, the cluster accepts the page's etcd keys. */
  async admit(page: readonly Difference[]): Promise<readonly Difference[]> {
    if (page.every(({ past }) => etcdKindOf(past.key) === null)) return page;
    this.#state ??= await keyspaceState(this.#client);
    if (this.#options.isWhole || page.some(({ past }) => etcdKindOf(past.key) === 'key')) await this.#prepare();
    const admitted: Difference[] = [];
    for (const difference of page) {
      const { key, value } = difference.past;
      if (this.#import !== null && value === null && etcdKindOf(key) === 'key') continue;
      const isReserved = etcdKindOf(key) === 'reserved' && (value === null ? this.#isEnabled : 'etcd' in value);
      if (!isReserved) admitted.push(difference);
      if (value?.etcd === undefined || (isReserved && !this.#options.isWhole)) continue;
      if (!this.hasBegun) await this.#begin(key);
      if (!startsWith(key, ETCD_LEASES.startKey)) continue;
      this.#noteTtl(difference.past);
      if (difference.nowRevision === 0) this.#missingLeases.push(leaseIdOf(key));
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
      this.#state = 'open';
    }
    this.#lag = Math.max(0, revision - (await revisionNow(this.#client, key)));
    if (this.#lag === 0) return;
    const found = `the revisions of this cluster are ${Math.ceil(this.#lag / REVISIONS_PER_MS)} ms behind the backup`;
    say(
      `${found}, so the create_revision of each restored etcd key is lowered by that difference; ` +
        'restart the clients of the etcd API',
    );
  }

  /** Rejects with a ConflictError if the key has changed since the restore began. */
  async put(userKey: Uint8Array, { bytes, contentType, etcd }: PastValue): Promise<'written' | 'same'> {
    const { beganAt, isDry } = this.#options;
    const { createRevision, version, lease } = etcd!;
    if (isDry && this.#state !== 'open') return 'written';
    const restore = {
      key: etcdKeyOf(userKey),
      value: bytes,
      contentType: storedType(contentType, bytes),
      createRevision: Math.max(1, createRevision - this.#lag),
      version,
      lease,
      unchangedSince: beganAt ?? 0,
      isDry,
    };
    const { isSame } = await writeEtcd(this.#client, { restore, importRun: this.#import?.run ?? '' });
    if (lease !== NO_LEASE) this.#leasesOfKeys.add(lease);
    return isSame === true ? 'same' : 'written';
  }

  /** Call it after the last key. The lease of a skipped lock stays ended, so that its holder learns of the loss. */
  async finish(leasesOfLocks: ReadonlySet<LeaseId> = new Set()): Promise<void> {
    const { isDry, say } = this.#options;
    if (isDry) return;
    if (this.#import !== null) return say(`${UNFINISHED}, so the restored etcd keyspace is closed. ${HOW_TO_OPEN}`);
    if (!this.hasBegun) return;
    const ids = [...new Set([...this.#missingLeases.filter((id) => !leasesOfLocks.has(id)), ...this.#leasesOfKeys])];
    if (ids.some((id) => !this.#ttlSeconds.has(id))) await this.#readTtls();
    for (let i = 0; i < ids.length; i += GRANTS_AT_ONCE) {
      await Promise.all(ids.slice(i, i + GRANTS_AT_ONCE).map((id) => this.#grant(id)));
    }
    const revision = (await keyspaceRevision(this.#client))!;
    await writeEtcd(this.#client, { compact: { revision } }).catch((error: unknown) => throwUnless('compacted', error));
    say(`the etcd keyspace is compacted at revision ${revision}, so that etcd clients reload their keys`);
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
  if ((await keyspaceState(client)) === 'disabled') throw missingRight('admin', 'enable the etcd keyspace');
}

async function includesKeyspace({ span, isWhole, open }: Scope): Promise<boolean> {
  const keys = isWhole ? STATE_RANGE : without(span, without(ALL_KEYS, [ETCD_KEYS]))[0];
  if (keys === undefined) return false;
  for await (const { value } of itemsOf(await open(keys))) if (value?.etcd !== undefined) return true;
  return false;
}

async function unfinishedImport(state: PastState): Promise<UnfinishedImport | null> {
  for await (const { value } of itemsOf(state)) {
    if (value?.etcd === undefined) continue;
    return (JSON.parse(Buffer.from(value.bytes).toString()) as { import?: UnfinishedImport }).import ?? null;
  }
  return null;
}

async function* itemsOf(state: PastState): AsyncGenerator<PastItem> {
  for await (const page of allPages(state)) yield* page;
}
