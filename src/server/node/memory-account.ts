// Each cache, buffer and queue of a node has a limit, but the node runs out of memory if these limits together exceed
// its machine or container. This file adds up the worst case, in which all of them are full at once. The queues of
// requests share a pool, which gets what the other parts leave.
//
// Every node accepts the same burst of one kind, so the pool has a minimum size. Below about 3.3 GiB, the worst case
// therefore exceeds the memory. From 512 MiB on, the caches, the budget and any one full queue still fit.
//
// The account assumes the default sizes, three nodes and one plugin. It omits what grows with the number of keys
// (the indexes and filters of tables, and the objects of a sort) or of clients (connections and watches).

import { MAX_RANGE_RESPONSE_BYTES, maxRangeMemoryBytes } from '../../database/etcd/range-output.ts';
import { MAX_CHECKED_BYTES } from '../../database/schemas/long-checks.ts';
import { MAX_SESSION_CACHE_BYTES } from '../../database/writes/idempotency/sessions.ts';
import { queuedRequestBytes } from '../../ports/memory-budget.ts';
import { GUARANTEED_BYTES, MAX_QUEUED_BYTES } from '../../ports/queue-pool.ts';
import { MAX_BACKLOG_BYTES } from '../../replication/groups/group-host.ts';
import { DEFAULT_PEER_LIMITS } from '../../replication/peers/limits.ts';
import { bufferBytes, defaultSizes, memoryBudgetBytes, neededBytes, type Machine } from '../config/default-sizes.ts';
import { MAX_ENTRY_BYTES, MAX_UNCOMMITTED_BYTES } from './local-node.ts';

const POOLED_BYTES_OF_QUEUE = MAX_QUEUED_BYTES - GUARANTEED_BYTES;
/** Three queues can count the same request, such as forwarded calls, the coordinator and patches. */
const MIN_QUEUE_POOL_BYTES = 3 * POOLED_BYTES_OF_QUEUE;
const PEERS = 2;
const SPARE_BUFFER_SHARE = 1 / 4;
const MAX_SPARE_BUFFER_BYTES = 16 << 20;
/** The stages of the memory budget other than `response`. Each may exceed the budget by one message. */
const MESSAGE_STAGES = 5;
// These queues share the pool: the router, forwarded calls, the coordinator, writes that wait for locked keys or for
// latches, patches, the gate of a split, logins, queries, query steps, replica reads, responses to clients, responses
// to peers, etcd's waiting calls, and plugin calls. A mirror's writes replace the coordinator.
const QUEUES = 15;

export interface MemoryAccount {
  readonly budgetBytes: number;
  /** The limit for the unused buffers of base/pooled-buffer.ts. */
  readonly spareBufferBytes: number;
  /** Infinity if all queues can be full at once. */
  readonly queuePoolBytes: number;
  /** What a busy node uses even if no request waits. */
  readonly steadyBytes: number;
  readonly worstCaseBytes: number;
}

export function memoryAccount(machine: Machine): MemoryAccount {
  const sizes = defaultSizes(machine);
  const budgetBytes = memoryBudgetBytes(machine);
  const steadyBytes = neededBytes(sizes) + bufferBytes(sizes) + budgetBytes;
  const spareBufferBytes = Math.min(SPARE_BUFFER_SHARE * budgetBytes, MAX_SPARE_BUFFER_BYTES);
  const bounded = {
    spareBufferBytes,
    largeCursors: 1.5 * sizes.blockCacheSizeBytes,
    waitingBodies: queuedRequestBytes(budgetBytes),
    messageOverdrafts: MESSAGE_STAGES * MAX_ENTRY_BYTES,
    // The largest response is a sorted etcd Range, which holds its data twice.
    responseOverdraft: Math.min(maxRangeMemoryBytes(budgetBytes), 2 * MAX_RANGE_RESPONSE_BYTES),
    overcommittedResponses: Math.max(budgetBytes, MAX_QUEUED_BYTES),
    guaranteedToQueues: QUEUES * GUARANTEED_BYTES,
    sessionCache: MAX_SESSION_CACHE_BYTES,
    // The following limits do not shrink, because patches and index rows can multiply the size of one request.
    longChecks: MAX_CHECKED_BYTES,
    uncommittedEntries: MAX_UNCOMMITTED_BYTES,
    followerBacklog: MAX_BACKLOG_BYTES,
    outputToPeers: PEERS * DEFAULT_PEER_LIMITS.maxQueuedBytes,
  };
  const withoutPool = Object.values(bounded).reduce((sum, bytes) => sum + bytes, steadyBytes);
  const leftBytes = Math.floor((machine.memoryBytes - withoutPool) / 2 ** 20) * 2 ** 20;
  const fullPoolBytes = QUEUES * POOLED_BYTES_OF_QUEUE;
  const queuePoolBytes = leftBytes >= fullPoolBytes ? Infinity : Math.max(leftBytes, MIN_QUEUE_POOL_BYTES);
  const worstCaseBytes = withoutPool + Math.min(queuePoolBytes, fullPoolBytes);
  return { budgetBytes, spareBufferBytes, queuePoolBytes, steadyBytes, worstCaseBytes };
}
