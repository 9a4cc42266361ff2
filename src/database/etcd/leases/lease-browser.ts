// Shows leases to an operator. etcd's own list has all ids and no ttls. A page here reads its ids from the sorted rows
// of the leases, and asks the leader only for their deadlines, so its cost does not depend on the number of leases.

import { isUtf8 } from 'node:buffer';
import type { EtcdLeaseJson, EtcdLeaseKeysJson, EtcdLeasePageJson } from '../../../base/etcd-json.ts';
import { ETCD_LEASES } from '../../../base/etcd-keys.ts';
import { immediateSuccessor } from '../../../base/key-ranges.ts';
import type { LeaseId } from '../../../encoding/codec/etcd-messages.ts';
import { etcdError } from '../../commands/etcd/errors.ts';
import { leaseKeyOf, leaseNameOf, leaseNameOfKey } from '../../commands/etcd/layout.ts';
import { collectItems } from '../../reads/scan-items.ts';
import type { Service } from '../../service/service.ts';
import type { EtcdKeyspace } from '../keyspace.ts';
import type { Lessor } from './lessor.ts';

export const LEASES_PER_PAGE = 50;
export const MAX_SHOWN_LEASE_KEYS = 1000;

/** The caller must check that its user may read all etcd keys. */
export class LeaseBrowser {
  readonly #keyspace: EtcdKeyspace;
  readonly #lessor: Lessor;
  readonly #service: Service;

  constructor(keyspace: EtcdKeyspace, lessor: Lessor, service: Service) {
    this.#keyspace = keyspace;
    this.#lessor = lessor;
    this.#service = service;
  }

  /** The leases whose ids follow `after`. The call waits for a lease that is ending, and leaves that lease out. */
  async page(after: LeaseId): Promise<EtcdLeasePageJson> {
    // This rejects unless the keyspace is enabled. Until then, the range of the leases may have a user's keys.
    await this.#keyspace.position();
    const names = await this.#namesAfter(after, LEASES_PER_PAGE + 1);
    const leases = await Promise.all(names.slice(0, LEASES_PER_PAGE).map((name) => this.#withTtls(name)));
    const items = leases.filter((lease) => lease !== null);
    return names.length > LEASES_PER_PAGE ? { items, cursor: names[LEASES_PER_PAGE - 1]! } : { items };
  }

  async keys(id: LeaseId): Promise<EtcdLeaseKeysJson> {
    const { keys } = await this.#lessor.ask({ kind: 'keys', name: leaseNameOf(id) });
    if (keys === undefined) throw etcdError('lease_not_found');
    const items = keys
      .slice(0, MAX_SHOWN_LEASE_KEYS)
      .map((encoded) => Buffer.from(encoded, 'base64'))
      .sort((a, b) => a.compare(b))
      .map((key) => (isUtf8(key) ? { key: key.toString() } : { keyBase64: key.toString('base64') }));
    return { items, count: keys.length };
  }

  async #namesAfter(after: LeaseId, limit: number): Promise<string[]> {
    const range = { startKey: immediateSuccessor(leaseKeyOf(after).bytes), endKey: ETCD_LEASES.endKey };
    const scan = await this.#service.openScan({
      ...range,
      at: 0,
      reverse: false,
      keysOnly: true,
      expectedItems: limit,
    });
    const names: string[] = [];
    try {
      while (!scan.done && names.length < limit) {
        const rows = await collectItems(scan, limit - names.length, Infinity);
        names.push(...rows.map(({ key }) => leaseNameOfKey(key)));
      }
      return names;
    } finally {
      scan.close();
    }
  }

  async #withTtls(name: string): Promise<EtcdLeaseJson | null> {
    const { ttlSeconds, remainingSeconds = 0 } = await this.#lessor.ask({ kind: 'ttl', name });
    return ttlSeconds === undefined ? null : { id: name, grantedTtl: ttlSeconds, remainingTtl: remainingSeconds };
  }
}
