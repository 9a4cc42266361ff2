// Serves the gets that another node has collected in one round (database/reads/quorum-reads/remote-gets.ts). That node
// checks the quorum itself, so this node only reports its terms, and reads the keys that it leads. A get that fails for
// any reason is declined. The other node then forwards that get on its own, and receives the error.

import { AssertionFailure } from '../../../base/assert.js';
import { errorOrThrow } from '../../../base/errors.js';
import type { Authenticator } from '../../../database/access/authenticator.js';
import { hashKey } from '../../../database/commands/key.js';
import { keyLengthProblem } from '../../../database/commands/write-limits.js';
import {
  DECLINED,
  type FollowerTerm,
  type ForwardedGet,
  type GetsRequest,
  type GetsResponse,
  type LeaderResult,
} from '../../../database/reads/quorum-reads/gets-rpc.js';
import { MAX_GETS } from '../../../database/reads/quorum-reads/remote-gets.js';
import type { NodeService } from '../../../database/service/node-service.js';
import type { MemoryBudget } from '../../../ports/memory-budget.js';
import { ResponseMemory } from '../../../ports/response-memory.js';
import type { GroupHost } from '../../../replication/groups/group-host.js';
import { NO_MEMBER } from '../../../replication/raft/entry.js';
import { admitForwarded } from '../admission.js';

/** When the values of a response have reached this size, or the memory budget is full, its other gets are declined. */
const MAX_VALUES_BYTES = 4 << 20;

export class ForwardedGets {
  readonly #host: GroupHost;
  readonly #local: NodeService;
  readonly #access: Authenticator;
  readonly #memory: MemoryBudget;

  constructor(host: GroupHost, local: NodeService, access: Authenticator, memory: MemoryBudget) {
    this.#host = host;
    this.#local = local;
    this.#access = access;
    this.#memory = memory;
  }

  async handle({ partitions, gets }: GetsRequest): Promise<GetsResponse> {
    // Until no member is missing, this data directory may belong to another member (rule new-directory-new-member).
    if (this.#host.missingMembers.length > 0 || gets.length > MAX_GETS) return { terms: [], results: [] };
    const terms = partitions.map((partition) => this.#termOf(partition));
    const results = gets.map(() => DECLINED);
    const memory = new ResponseMemory(this.#memory.share('peer'));
    const hasRoom = (): boolean => memory.bytes < MAX_VALUES_BYTES && !memory.isRefused;
    let pending = 1;
    // Most keys are in memory, and callbacks save a promise for each of them.
    await new Promise<void>((resolve) => {
      const settle = (position: number, result: LeaderResult): void => {
        if (hasRoom() && memory.tryAdd(result.version?.value.length ?? 0)) results[position] = result;
        if (--pending === 0) resolve();
      };
      for (let i = 0; i < gets.length && hasRoom(); i++) {
        pending++;
        this.#read(gets[i]!, (result) => settle(i, result));
      }
      if (--pending === 0) resolve();
    });
    memory.share.release();
    return { terms, results };
  }

  #termOf(partition: number): FollowerTerm {
    const raft = this.#host.groups[partition]?.raft;
    if (raft === undefined) return { term: 0, member: NO_MEMBER };
    return { term: raft.term, member: raft.repairing || raft.leader === NO_MEMBER ? NO_MEMBER : raft.id };
  }

  #read(get: ForwardedGet, done: (result: LeaderResult) => void): void {
    const key = hashKey(get.bytes, this.#local.partitionCount);
    const { term, configuration } = this.#host.groups[key.partition]!.raft;
    const isReading =
      this.#isAllowed(get) &&
      this.#local.getUnconfirmed(key, {
        resolve: (version) => done({ term, voters: configuration.voters, version }),
        reject: (error) => {
          if (error instanceof AssertionFailure) throw error;
          done(DECLINED);
        },
      });
    if (!isReading) done(DECLINED);
  }

  #isAllowed({ bytes, user }: ForwardedGet): boolean {
    if (keyLengthProblem(bytes.length) !== null) return false;
    try {
      return !admitForwarded(this.#access, user) || this.#access.ofUser(user).keyRefusal('read', bytes) === null;
    } catch (error) {
      errorOrThrow(error);
      return false;
    }
  }
}
