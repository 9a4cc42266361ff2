import { compareBytes } from '../../../base/bytes.ts';
import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import { ETCD_KEYS } from '../../../base/etcd-keys.ts';
import { withinPrefix } from '../../../base/key-ranges.ts';
import type {
  HasHeader,
  KeySpan,
  LeaseGrantRequest,
  LeaseLeasesResponse,
  LeaseRequest,
  LeaseResponse,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from '../../../encoding/codec/etcd-messages.ts';
import { randomHex } from '../../../ports/random.ts';
import { Slice } from '../../../ports/slice.ts';
import type { ClusterContext } from '../../../replication/cluster/context.ts';
import { guardedRead, type UserRights } from '../../access/guarded-service.ts';
import type { Identity } from '../../access/identity.ts';
import { etcdReasonOf } from '../../commands/etcd/errors.ts';
import { ALL_ETCD_KEYS, etcdKeyOf, leaseIdOfName, leaseNameOf, NO_LEASE } from '../../commands/etcd/layout.ts';
import { coversKeyspace } from '../../commands/etcd/lease-rights.ts';
import { MIN_LEASE_SECONDS } from '../../commands/etcd/leases.ts';
import type { EtcdKv } from '../kv.ts';
import type { RequestHandler, ResponseStream } from '../streams.ts';
import { KeepAliveStream } from './keep-alive-stream.ts';
import type { LeaseTermOptions } from './lease-term.ts';
import type { Lessor } from './lessor.ts';

type Ports = Pick<ClusterContext, 'clock' | 'random'> & Pick<LeaseTermOptions, 'access'>;

/** etcd's service Lease for one user. A call rejects with a CairnError, and a header has only the revision. */
export class EtcdLeases {
  readonly #ports: Ports;
  readonly #lessor: Lessor;
  readonly #kv: EtcdKv;
  readonly #user: Identity | null;
  readonly #rights: UserRights;

  /** `kv` checks the rights of `user`. */
  constructor(ports: Ports, lessor: Lessor, kv: EtcdKv, user: Identity | null) {
    this.#ports = ports;
    this.#lessor = lessor;
    this.#kv = kv;
    this.#user = user;
    this.#rights = user ?? ports.access.known.stranger;
  }

  async grant({ ID, TTL }: LeaseGrantRequest): Promise<LeaseResponse> {
    const grant = { ID, TTL: Math.max(TTL, MIN_LEASE_SECONDS) };
    while (grant.ID === NO_LEASE) grant.ID = BigInt.asUintN(63, leaseIdOfName(randomHex(this.#ports.random, 8)));
    const { revision } = await this.#kv.write({ grant, writable: this.#writable() });
    return { header: { revision }, ...grant };
  }

  async revoke(revoke: LeaseRequest): Promise<HasHeader> {
    const write = { revoke, writable: this.#writable() };
    let result = await this.#kv.write(write);
    try {
      while (result.isPartial === true) result = await this.#kv.write(write);
    } catch (error) {
      const problem = errorOrThrow(error);
      if (etcdReasonOf(problem) !== 'lease_not_found') throw interrupted(problem);
      // The leader has deleted the remaining keys by itself.
      const asked = await this.#lessor.ask({ kind: 'ttl', name: leaseNameOf(revoke.ID) }).catch(errorOrThrow);
      if (asked instanceof CairnError) throw interrupted(asked);
      result = asked;
    }
    return { header: { revision: result.revision } };
  }

  /** Responds with the ttl 0 if the lease does not exist. A user who may only read must not prolong a lock. */
  async keepAlive({ ID }: LeaseRequest): Promise<LeaseResponse> {
    if (this.#writable().length === 0) mustAllow(this.#user?.rangeRefusal('write', ETCD_KEYS));
    const user = this.#user === null || coversKeyspace(this.#user.writable) ? undefined : this.#user.principal;
    const { revision, ttlSeconds = 0 } = await this.#lessor.ask({ kind: 'renew', name: leaseNameOf(ID), user });
    return { header: { revision }, ID, TTL: ttlSeconds };
  }

  keepAliveStream(stream: ResponseStream<LeaseResponse>): RequestHandler<LeaseRequest> {
    return new KeepAliveStream(stream, (request) => this.keepAlive(request));
  }

  /** Responds with the ttl -1 if the lease does not exist. */
  async timeToLive({ ID, keys: withKeys }: LeaseTimeToLiveRequest): Promise<LeaseTimeToLiveResponse> {
    const found = await guardedRead(
      () => this.#rights.refusal(),
      () => this.#lessor.ask({ kind: withKeys ? 'keys' : 'ttl', name: leaseNameOf(ID) }),
    );
    const { revision, remainingSeconds = -1, ttlSeconds = 0 } = found;
    const keys = await this.#mapInSlices(found.keys ?? [], (encoded) => {
      const key = Buffer.from(encoded, 'base64');
      if (!this.#user?.keyRefusal('read', key)) return etcdKeyOf(key);
      // The usual refusal would reveal the key.
      throw new CairnError('forbidden', 'this user lacks the right to read a key that is attached to the lease');
    });
    return { header: { revision }, ID, TTL: remainingSeconds, grantedTTL: ttlSeconds, keys };
  }

  /** An id suffices to revoke an empty lease. So the list is only for users who can read all keys and their ids. */
  async list(): Promise<LeaseLeasesResponse> {
    const { revision, names = [] } = await guardedRead(
      () => this.#rights.rangeRefusal('read', ETCD_KEYS),
      () => this.#lessor.ask({ kind: 'list' }),
    );
    return { header: { revision }, leases: await this.#mapInSlices(names, (name) => ({ ID: leaseIdOfName(name) })) };
  }

  /** The etcd keys that the user may write. */
  #writable(): KeySpan[] {
    if (this.#user === null) return [ALL_ETCD_KEYS];
    return this.#user.writable.flatMap(({ startKey, endKey }) => {
      const [start, end] = withinPrefix(ETCD_KEYS.startKey, startKey, endKey);
      if (compareBytes(start, end!) >= 0) return [];
      const isOpenEnded = compareBytes(end!, ETCD_KEYS.endKey!) === 0;
      return [{ key: etcdKeyOf(start), rangeEnd: isOpenEnded ? ALL_ETCD_KEYS.rangeEnd : etcdKeyOf(end!) }];
    });
  }

  async #mapInSlices<T>(texts: readonly string[], convert: (text: string) => T): Promise<T[]> {
    const slice = new Slice(this.#ports.clock);
    const converted: T[] = [];
    for (const text of texts) {
      converted.push(convert(text));
      if (slice.step()) await slice.turn();
    }
    return converted;
  }
}

/** The original error would tell the client that nothing was executed. */
function interrupted(cause: CairnError): CairnError {
  const message = `revoking the lease was interrupted after some of its keys had been deleted: ${cause.message}`;
  return new CairnError('deadline_exceeded', message, { cause, extra: { outcome: 'unknown' } });
}

function mustAllow(refusal: CairnError | null | undefined): void {
  if (refusal) throw refusal;
}
