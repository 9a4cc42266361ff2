// Cairn's own commands may write etcd keys too. Once the keyspace is enabled, such a *native write* must maintain
// etcd's fields, and every change must be a log entry of the keyspace's partition (rule etcd-changes-are-entries). So a
// key there has no expiry, and no intent: in a two-phase commit, the keyspace's partition is the primary one.

import { invalidRequest, type CairnError } from '../../../base/errors.ts';
import { etcdKindOf } from '../../../base/etcd-keys.ts';
import type { Revision } from '../../../base/times.ts';
import type { RowWriter } from '../../../replication/groups/rows.ts';
import { NO_ETCD_FIELDS, recordEtcdFields } from '../../../storage/lsm/record.ts';
import type { Key } from '../key.ts';
import { NOT_HERE, type EtcdUpkeep, type NeedsFetch, type State, type ValueToStore } from '../state.ts';
import { applyEtcdChange, fieldsOfPut } from './change.ts';
import { etcdError } from './errors.ts';
import { importOf, isEnabledBy, NO_LEASE, STATE_KEY } from './layout.ts';

const RESERVED = '"{etcd}", "state{etcd}" and the keys under "leases{etcd}" belong to the etcd API, and are read-only';
const NO_EXPIRY = 'a key under "{etcd}" cannot have a ttl or an expiry time; attach it to a lease through the etcd API';

/** Serves one evaluation after the other. */
export class NativeWrites implements EtcdUpkeep {
  /** Why the writer must discard the rows of this evaluation, or null. */
  problem: CairnError | NeedsFetch | null = null;
  readonly #state: State;

  constructor(state: State) {
    this.#state = state;
  }

  open(): this {
    this.problem = null;
    return this;
  }

  kindOf({ bytes }: Key): 'key' | 'reserved' | null {
    const kind = etcdKindOf(bytes);
    if (kind === null) return null;
    const stored = this.#state.read(STATE_KEY);
    if (stored !== NOT_HERE) return isEnabledBy(stored) ? kind : null;
    this.problem ??= 'needs-fetch';
    return null;
  }

  change(rows: RowWriter, key: Key, value: ValueToStore | null, expiresAt: Revision, revision: Revision): boolean {
    const kind = this.kindOf(key);
    if (kind === null) return false;
    if (kind === 'reserved') this.problem ??= invalidRequest(RESERVED);
    else if (expiresAt !== 0) this.problem ??= invalidRequest(NO_EXPIRY);
    else if (importOf(this.#state.read(STATE_KEY)!) !== null) this.problem ??= etcdError('importing');
    else this.#write(rows, key, value, revision);
    return true;
  }

  #write(rows: RowWriter, key: Key, value: ValueToStore | null, revision: Revision): void {
    const stored = this.#state.read(key);
    if (stored === NOT_HERE) {
      this.problem ??= 'needs-fetch';
      return;
    }
    const previous = stored === null ? null : recordEtcdFields(stored.bytes, stored.recordStart);
    // A transaction may create a key and delete it again. etcd's watchers expect no deletion of an absent key.
    if (value === null && previous === null) return;
    const previousLease = previous?.lease ?? NO_LEASE;
    // A patch keeps the lease, as it would keep an expiry. A put detaches the key, as a put without a lease does.
    const lease = value?.expiry === null ? previousLease : NO_LEASE;
    const fields = value === null ? NO_ETCD_FIELDS : fieldsOfPut(previous, revision, lease);
    applyEtcdChange(rows, this.#state.indexes, { key, value, fields, previousLease }, revision);
  }
}
