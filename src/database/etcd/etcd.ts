import type { WatchRequest, WatchResponse } from '../../encoding/codec/etcd-messages.ts';
import type { Identity } from '../access/identity.ts';
import type { ReplicaReads } from '../reads/replica-reads/replica-reads.ts';
import type { Service } from '../service/service.ts';
import type { Watches } from '../watch/watches.ts';
import { EtcdKeyspace, type EtcdKeyspaceOptions } from './keyspace.ts';
import type { Caller } from '../reads/scan.ts';
import { EtcdKv } from './kv.ts';
import type { LeaseTermOptions } from './leases/lease-term.ts';
import { EtcdLeases } from './leases/leases.ts';
import { Lessor } from './leases/lessor.ts';
import { RangeReads } from './range-reads.ts';
import type { RequestHandler, ResponseStream } from './streams.ts';
import { QuietPeriods } from './watch/quiet-periods.ts';
import { EtcdWatchStream, type WatchStreamOptions } from './watch/watch-stream.ts';
import type { MemoryBudget } from '../../ports/memory-budget.ts';

export interface EtcdOptions extends EtcdKeyspaceOptions, LeaseTermOptions {
  readonly replicaReads: ReplicaReads;
  readonly memory: MemoryBudget;
  readonly service: Service;
  readonly watches: Watches;
}

/** A node's share of the etcd keyspace. Every node has it, because a node without an etcd port may lead the keyspace. */
export class Etcd {
  readonly keyspace: EtcdKeyspace;
  readonly lessor: Lessor;
  isClosed = false;
  readonly #options: EtcdOptions;
  readonly #service: Service;
  readonly #ranges: RangeReads;
  readonly #watching: Omit<WatchStreamOptions, 'service'>;

  constructor(options: EtcdOptions) {
    this.keyspace = new EtcdKeyspace(options);
    this.lessor = new Lessor(options, this.keyspace);
    this.#options = options;
    this.#service = options.service;
    const { watches, engine } = options;
    this.#watching = {
      keyspace: this.keyspace,
      watches,
      engine,
      quietPeriods: new QuietPeriods(options, this.keyspace),
    };
    this.#ranges = new RangeReads(this.keyspace, options);
  }

  /** The service KV with the rights of a user. `identity` is null while authentication is off. */
  kv(identity: Identity | null, caller?: Caller): EtcdKv {
    const rights = identity ?? this.#options.access.known.stranger;
    return new EtcdKv(this.keyspace, this.#ranges, rights.over(this.#service), rights, caller);
  }

  /** The service KV for the node's own work, which needs no rights. */
  ownKv(): EtcdKv {
    return new EtcdKv(this.keyspace, this.#ranges, this.#service, null);
  }

  /** One call of the service Watch. The bytes of a request must not change until `receive` has handled it. */
  watchStream(identity: Identity | null, stream: ResponseStream<WatchResponse>): RequestHandler<WatchRequest> {
    const service = (identity ?? this.#options.access.known.stranger).over(this.#service);
    return new EtcdWatchStream({ ...this.#watching, service }, stream);
  }

  /** The service Lease with the rights of a user. */
  leases(identity: Identity | null): EtcdLeases {
    return new EtcdLeases(this.#options, this.lessor, this.kv(identity), identity);
  }

  close(): void {
    this.isClosed = true;
    this.lessor.close();
    this.#watching.quietPeriods.close();
  }
}
