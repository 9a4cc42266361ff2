import type { Identity } from '../access/identity.js';
import type { PartReads } from '../reads/parts/part-reads.js';
import type { Service } from '../service/service.js';
import { EtcdKeyspace, type EtcdKeyspaceOptions } from './keyspace.js';
import { EtcdKv } from './kv.js';
import { RangeReads } from './range-reads.js';

export interface EtcdOptions extends EtcdKeyspaceOptions {
  readonly parts: PartReads;
  readonly service: Service;
}

/** A node's share of the etcd keyspace. Every node has it, because a node without an etcd port may lead the keyspace. */
export class Etcd {
  readonly keyspace: EtcdKeyspace;
  readonly #service: Service;
  readonly #ranges: RangeReads;

  constructor(options: EtcdOptions) {
    this.keyspace = new EtcdKeyspace(options);
    this.#service = options.service;
    this.#ranges = new RangeReads(this.keyspace, options.engine, options.parts);
  }

  /** The service KV with the rights of a user. `identity` is null while authentication is off. */
  kv(identity: Identity | null): EtcdKv {
    return new EtcdKv(this.keyspace, this.#ranges, identity?.over(this.#service) ?? this.#service, identity);
  }
}
