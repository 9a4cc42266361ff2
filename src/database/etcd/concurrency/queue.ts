// A lock or an election is a queue of keys, in the layout of etcd's Go package `concurrency`. Each candidate has the key
// NAME/LEASE, and the key with the lowest `create_revision` is the owner. A candidate watches only its own key and its
// predecessor's key, so a release wakes one candidate.
//
// A client that loses its connection repeats its call on another node, and finds its key there already. The first node
// may notice the cancellation much later, and must not delete a key that the client owns by then. So every call writes
// the key, and deletes only the version that it has written (rule locks-have-one-owner).

import { compareBytes, copyBytes } from '../../../base/bytes.ts';
import { errorOrThrow } from '../../../base/errors.ts';
import { successorOfPrefix } from '../../../base/key-ranges.ts';
import type { Revision } from '../../../base/times.ts';
import {
  COMPARE_TARGET,
  EVENT_TYPE,
  SORT_ORDER,
  SORT_TARGET,
  type CampaignRequest,
  type Compare,
  type KeySpan,
  type KeyValue,
  type LeaseId,
} from '../../../encoding/codec/etcd-messages.ts';
import { withDefaults, type Fields } from '../../../encoding/codec/etcd-protocol.ts';
import { etcdError, type EtcdReason } from '../../commands/etcd/errors.ts';
import { NO_LEASE } from '../../commands/etcd/layout.ts';
import type { EtcdKv } from '../kv.ts';
import type { EtcdLeases } from '../leases/leases.ts';
import type { Waiter } from './waiter.ts';

const DEFAULT_LEASE_SECONDS = 60;

/** The key of a call, as that call has written it. */
interface Candidate extends Pick<KeyValue, 'key' | 'lease' | 'createRevision' | 'modRevision'> {
  readonly queue: KeySpan;
}

interface Owner extends Candidate {
  /** At this revision, the key was the first of its queue. */
  readonly revision: Revision;
}

interface QueuePosition {
  readonly revision: Revision;
  /** Null for the owner. */
  readonly predecessor: Pick<KeyValue, 'key' | 'createRevision'> | null;
}

export function queueOf(name: Uint8Array): KeySpan {
  const key = Buffer.concat([name, Buffer.from('/')]);
  return { key, rangeEnd: successorOfPrefix(key)! };
}

export function wasCreatedAt(key: Uint8Array, createRevision: Revision): Fields<Compare> {
  return { key, target: COMPARE_TARGET.create, createRevision };
}

/** As in etcd, a request without a lease gets a new lease, which the server does not renew. */
export async function leaseOrDefault(lease: LeaseId, leases: EtcdLeases): Promise<LeaseId> {
  return lease === NO_LEASE ? (await leases.grant({ ID: NO_LEASE, TTL: DEFAULT_LEASE_SECONDS })).ID : lease;
}

/** Joins the queue, and resolves as its owner. Rejects with `whenLost` if the key or the lease ends before that. */
export async function acquire(request: CampaignRequest, waiter: Waiter, whenLost: EtcdReason): Promise<Owner> {
  const candidate = await enqueue(request, waiter);
  try {
    const revision = await waitUntilFirst(candidate, waiter);
    if (revision === null || !(await isAlive(candidate.lease, waiter))) throw etcdError(whenLost);
    return { ...candidate, revision };
  } catch (error) {
    // The node uses its own rights, because the call may have ended with the user's credentials.
    await waiter.cleanUp(() => dequeue(candidate, waiter.etcd.ownKv())).catch(errorOrThrow);
    throw error;
  }
}

/** A Put with an unknown outcome is not repeated, because the first attempt could still arrive after the release. */
async function enqueue(request: CampaignRequest, { etcd, identity, onEnqueue }: Waiter): Promise<Candidate> {
  const lease = await leaseOrDefault(request.lease, etcd.leases(identity));
  const queue = queueOf(request.name);
  const key = Buffer.concat([queue.key, Buffer.from(BigInt.asIntN(64, lease).toString(16))]);
  const put = { key, value: request.value, lease, prevKv: true, ignoreValue: false, ignoreLease: false };
  const written = etcd.kv(identity).put(put);
  onEnqueue?.(
    key,
    written.then(({ header }) => header.revision),
  );
  const { header, prevKv } = await written;
  return { queue, key, lease, createRevision: prevKv?.createRevision ?? header.revision, modRevision: header.revision };
}

/** Resolves with null if the candidate's key was deleted. */
async function waitUntilFirst(candidate: Candidate, waiter: Waiter): Promise<Revision | null> {
  for (;;) {
    const position = await waiter.read(() => positionOf(candidate, waiter.etcd.kv(waiter.identity)));
    if (position === null) return null;
    const { revision, predecessor } = position;
    if (predecessor === null) return revision;
    const onlyDeletions = { startRevision: revision + 1, filters: [EVENT_TYPE.put] };
    const requests = [predecessor, candidate].map(({ key }) => ({ key, ...onlyDeletions }));
    await waiter.watch(requests, () => true);
  }
}

/** The key does not prove this, because the keys of a large lease are deleted in several entries. */
async function isAlive(lease: LeaseId, waiter: Waiter): Promise<boolean> {
  const leases = waiter.etcd.leases(waiter.identity);
  const { grantedTTL } = await waiter.read(() => leases.timeToLive({ ID: lease, keys: false }));
  return grantedTTL > 0;
}

/** One linearizable read finds both the key and its predecessor. Resolves with null if the key was deleted. */
async function positionOf({ queue, key, createRevision }: Candidate, kv: EtcdKv): Promise<QueuePosition | null> {
  const newestFirst = { sortTarget: SORT_TARGET.create, sortOrder: SORT_ORDER.descend };
  const request = { ...queue, ...newestFirst, maxCreateRevision: createRevision, limit: 2, keysOnly: true };
  const { header, kvs } = await kv.range(withDefaults('RangeRequest', request));
  const [own, previous] = kvs;
  if (own === undefined || compareBytes(own.key, key) !== 0) return null;
  // The key in a response is a view of a shared buffer, which a waiter would keep in memory.
  const predecessor = previous ? { key: copyBytes(previous.key), createRevision: previous.createRevision } : null;
  return { revision: header.revision, predecessor };
}

async function dequeue(candidate: Candidate, kv: EtcdKv): Promise<void> {
  const { key, createRevision, modRevision } = candidate;
  const compare: Fields<Compare>[] = [{ key, target: COMPARE_TARGET.mod, modRevision }];
  // An earlier call with this lease may have acquired the key, unless the key still has a predecessor.
  if (createRevision < modRevision) {
    const predecessor = (await positionOf(candidate, kv))?.predecessor;
    if (!predecessor) return;
    compare.push(wasCreatedAt(predecessor.key, predecessor.createRevision));
  }
  const success = [{ requestDeleteRange: { key } }];
  const failure = [{ requestRange: { key, keysOnly: true } }];
  const { responses } = await kv.txn(withDefaults('TxnRequest', { compare, success, failure }));
  const hasPredecessorLeft = responses[0]!.responseRange?.kvs[0]?.modRevision === modRevision;
  if (hasPredecessorLeft) await dequeue(candidate, kv);
}
