/** The response of `GET /api/v1/etcd` and `POST /api/v1/etcd/enable`. */
export type EtcdStatusJson = {
  /** The partition that has all etcd keys. */
  readonly partition: number;
  readonly leader: string | null;
} & (
  | { readonly enabled: true; readonly revision: number; readonly compactRevision: number }
  | { readonly enabled: false; readonly reason: string }
);
