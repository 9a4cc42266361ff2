// A keep-alive must be cheap, so the deadlines of leases are not in the log. Only the keyspace's leader knows them.
// The *lessor* of each node starts a `LeaseTerm` when its node begins to lead an enabled keyspace, and passes all
// requests about deadlines to the leader. Until the keyspace is enabled, the lessor has no timer and scans nothing.

import { AssertionFailure } from '../../../base/assert.ts';
import { equalRanges } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import { ETCD_LEASES, ETCD_STATE } from '../../../base/etcd-keys.ts';
import type { Principal } from '../../../base/principal.ts';
import type { Revision } from '../../../base/times.ts';
import { peerWire } from '../../../encoding/codec/peer-protocol.ts';
import { sleep } from '../../../ports/backoff.ts';
import { jsonRpc } from '../../../replication/cluster/leader-rpc.ts';
import { refusalIfDamaged } from '../../../replication/groups/damage-refusal.ts';
import { RowReader } from '../../../replication/groups/rows.ts';
import type { Entry } from '../../../replication/raft/entry.ts';
import { USER_DATA } from '../../../storage/lsm/row-key.ts';
import { importOf } from '../../commands/etcd/layout.ts';
import { isOwner } from '../../commands/etcd/lease-rights.ts';
import type { EtcdKeyspace } from '../keyspace.ts';
import { LeaseTerm, TICK_MS, type LeaseTermOptions } from './lease-term.ts';

/** A renewal names its user, unless that user may write all etcd keys. */
type LessorRequest =
  | { readonly kind: 'renew'; readonly name: string; readonly user?: Principal | undefined }
  | { readonly kind: 'ttl' | 'keys'; readonly name: string }
  | { readonly kind: 'list' };

interface LessorResponse {
  readonly revision: Revision;
  /** The Raft term of the leader. */
  readonly term?: number;
  /** Both times are absent if the lease does not exist. */
  readonly ttlSeconds?: number;
  readonly remainingSeconds?: number;
  /** For `keys`: the lease's user keys, in base64. */
  readonly keys?: readonly string[];
  /** For `list`. */
  readonly names?: readonly string[];
}

const hasName = ({ name }: { readonly name: string }): boolean => typeof name === 'string';
const ETCD_LEASE = jsonRpc<LessorRequest, LessorResponse>(peerWire.Rpc.ETCD_LEASE, 'a lease', {
  renew: hasName,
  ttl: hasName,
  keys: hasName,
  list: () => true,
});
const LOAD_RETRY_MS = 2000;
const NOT_LOADED = new CairnError('not_ready', 'the leader has not loaded the leases yet; retry');
/** The lease survives if its deletion is lost with the leader, so it must not be reported as missing yet. */
const ENDING = new CairnError('not_ready', 'the lease is being deleted; retry');

const rows = new RowReader();

export class Lessor {
  /** How many leases have expired while this node was the leader. */
  expiredCount = 0;
  readonly #options: LeaseTermOptions;
  readonly #keyspace: EtcdKeyspace;
  #term: LeaseTerm | null = null;
  /** Identifies the newest call of `#lead`. Earlier calls end. */
  #run: { readonly raftTerm: number } | null = null;
  #isClosed = false;

  constructor(options: LeaseTermOptions, keyspace: EtcdKeyspace) {
    const { group } = keyspace;
    this.#options = options;
    this.#keyspace = keyspace;
    options.serve(ETCD_LEASE, this.#handle);
    options.writer.limits.leaseCount = () => this.count;
    options.writer.limits.writableBy = (user) => options.access.known.ofUser(user).writable;
    // Each new leader restarts all ttls, so regular moves would keep a long lease for ever (rule leases-expire).
    options.host.leadership.pinWhile(group, () => this.count > 0 || this.#current?.isLoaded === false);
    group.onApplied({ entry: (entry) => this.#applied(entry), gap: () => {} });
    void this.#lead();
  }

  /** The number of leases on the leader, and 0 on other nodes. */
  get count(): number {
    return this.#current?.deadlines.leases.size ?? 0;
  }

  /** The response is linearizable. The caller has checked the rights, except those of a renewal's `user`. */
  async ask(request: LessorRequest): Promise<LessorResponse> {
    const keyspace = this.#keyspace;
    await keyspace.whenUsable();
    return keyspace.noteTerm(await keyspace.callLeader(ETCD_LEASE, request, this.#handle));
  }

  close(): void {
    this.#isClosed = true;
  }

  get #current(): LeaseTerm | null {
    return this.#term?.isCurrent === true ? this.#term : null;
  }

  #applied({ kind, data, revision, term: raftTerm }: Entry): void {
    if (!this.#keyspace.group.isServing) return;
    if (raftTerm !== this.#run?.raftTerm) void this.#lead();
    if (kind !== 'normal') return;
    const term = this.#current;
    for (rows.open(data, 0, data.length, revision); rows.next();) {
      const isState = rows.keyLength === ETCD_STATE.length;
      const prefix = isState ? ETCD_STATE : ETCD_LEASES.startKey;
      if (rows.namespace !== USER_DATA || rows.keyLength < prefix.length) continue;
      if (!equalRanges(data, rows.keyStart, prefix, 0, prefix.length)) continue;
      if (!isState) term?.rowApplied(data.subarray(rows.keyStart, rows.recordStart), rows);
      // An import ends the term when it closes the keyspace, and starts a new term when it opens the keyspace.
      else if (term === null || importOf(rows) !== null) return void this.#lead();
    }
  }

  /** Runs while this node leads an enabled keyspace. On a mirror, it waits for the promotion. */
  async #lead(): Promise<void> {
    const { clock, logger, writer } = this.#options;
    const { group } = this.#keyspace;
    if (!group.isServing) return;
    const run = (this.#run = { raftTerm: group.raft.term });
    const leads = (): boolean =>
      this.#run === run && !this.#isClosed && group.isServing && group.raft.term === run.raftTerm;
    while (leads()) {
      try {
        if ((await this.#keyspace.localPosition()) === null || !leads()) return;
        await (writer.readOnly === null ? this.#runTerm(leads) : sleep(clock, TICK_MS));
      } catch (error) {
        if (error instanceof AssertionFailure) throw error;
        if (!leads()) return;
        logger.error({ error: (error as Error).message }, 'cannot read the leases of the etcd keyspace; retrying');
        await sleep(clock, LOAD_RETRY_MS);
      }
    }
  }

  async #runTerm(leads: () => boolean): Promise<void> {
    const term = (this.#term = new LeaseTerm(this.#options, this.#keyspace.group, leads, () => this.expiredCount++));
    try {
      await term.run();
    } finally {
      if (this.#term === term) this.#term = null;
    }
  }

  readonly #handle = async (request: LessorRequest): Promise<LessorResponse> => {
    const { host } = this.#options;
    const { group } = this.#keyspace;
    if (!group.isServing) throw host.notServing(group);
    // The round proves that every later leader restarts the ttl after this request was sent.
    await host.linearize(group);
    const term = this.#current;
    if (term?.isLoaded === true) {
      try {
        return { term: group.raft.term, ...(await respond(request, term, group.appliedRevision)) };
      } catch (error) {
        throw refusalIfDamaged([group], error);
      }
    }
    const isEnabled = (await this.#keyspace.localPosition()) !== null;
    if (!group.isServing) throw host.notServing(group);
    throw isEnabled ? NOT_LOADED : this.#keyspace.closedError();
  };
}

async function respond(request: LessorRequest, term: LeaseTerm, revision: Revision): Promise<LessorResponse> {
  const { deadlines } = term;
  if (request.kind === 'list') return { revision, names: [...deadlines.leases.keys()] };
  const lease = deadlines.leases.get(request.name);
  if (lease === undefined) return { revision };
  if (request.kind === 'renew' && request.user !== undefined && !isOwner(request.user, lease.owner)) {
    await term.requireWritable(lease, request.user);
  }
  if (lease.isEnding || deadlines.leases.get(request.name) !== lease) throw ENDING;
  if (request.kind === 'renew') deadlines.renew(lease);
  const remainingSeconds = Math.floor(deadlines.remainingMs(lease) / 1000);
  const response = { revision, ttlSeconds: lease.ttlSeconds, remainingSeconds };
  return request.kind === 'keys' ? { ...response, keys: await term.keysOf(lease) } : response;
}
