/** The response of `GET /api/v1/etcd` and `POST /api/v1/etcd/enable`. */
export type EtcdStatusJson = {
  /** The partition that has all etcd keys. */
  readonly partition: number;
  readonly leader: string | null;
} & (
  | {
      readonly enabled: true;
      readonly revision: number;
      readonly compactRevision: number;
      /** The URLs of the cluster's etcd ports. Empty if the responding node has no etcd port. */
      readonly endpoints: readonly string[];
    }
  | { readonly enabled: false; readonly reason: string }
);

/** Both ttls are in seconds. */
export interface EtcdLeaseJson {
  /** 16 hexadecimal digits, as etcdctl prints them. A JSON number cannot hold every id. */
  readonly id: string;
  readonly grantedTtl: number;
  readonly remainingTtl: number;
}

export interface EtcdLeasePageJson {
  readonly items: readonly EtcdLeaseJson[];
  /** Absent on the last page. */
  readonly cursor?: string;
}

export interface EtcdLeaseKeysJson {
  /** The keys begin with `{etcd}`. A key that is not UTF-8 has `keyBase64`. */
  readonly items: readonly { readonly key?: string; readonly keyBase64?: string }[];
  /** The number of all keys of the lease. `items` may have fewer. */
  readonly count: number;
}
