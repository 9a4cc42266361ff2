// Serves the gets that another node has collected in one round (database/reads/quorum-reads/remote-gets.ts). That node
// checks the quorum itself, so this node only reports its terms, and reads the keys that it leads. A get that fails for
// any reason is declined. The other node then forwards that get on its own, and receives the error.

import { AssertionFailure } from '../../../base/assert.ts';
import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import type { Authenticator } from '../../../database/access/authenticator.ts';
import { hashKey, type Key } from '../../../database/commands/key.ts';
import { keyLengthProblem } from '../../../database/commands/write-limits.ts';
import type { RoutedGet } from '../../../database/reads/local-gets.ts';
import type { Reads } from '../../../database/reads/open-reads.ts';
import {
  DECLINED,
  type FollowerTerm,
  type ForwardedGet,
  type GetsRequest,
  type GetsResponse,
  type LeaderResult,
} from '../../../database/reads/quorum-reads/gets-rpc.ts';
import { MAX_GETS } from '../../../database/reads/quorum-reads/remote-gets.ts';
import type { ReadConfirmation } from '../../../database/reads/read-confirmation.ts';
import { VersionCopies } from '../../../database/reads/record-view.ts';
import type { StoredVersion } from '../../../encoding/codec/versions.ts';
import type { MemoryBudget } from '../../../ports/memory-budget.ts';
import { ResponseMemory } from '../../../ports/response-memory.ts';
import type { GroupHost } from '../../../replication/groups/group-host.ts';
import { NO_MEMBER } from '../../../replication/raft/entry.ts';
import { admitForwarded } from '../admission.ts';

/** When the values of a response have reached this size, or the memory budget is full, its other gets are declined. */
const MAX_VALUES_BYTES = 4 << 20;

export interface ForwardedGetsOptions extends Pick<Reads, 'localGets' | 'confirmations'> {
  readonly host: GroupHost;
  readonly access: Authenticator;
  readonly memory: MemoryBudget;
}

/** The leader's half of the confirmation of one partition, and the state of the leader at that moment. */
interface LedPartition extends Pick<LeaderResult, 'term' | 'voters'> {
  readonly confirmation: ReadConfirmation;
}

/** Takes the value of one get. */
type Keep = (version: StoredVersion | null) => void;

/** The general path would hold up the other gets of the request. */
const NOT_COMMON = new CairnError('not_ready', 'the get must be forwarded on its own');
const DECLINE: RoutedGet = () => Promise.reject(NOT_COMMON);

export class ForwardedGets {
  readonly #options: ForwardedGetsOptions;
  readonly #host: GroupHost;
  readonly #access: Authenticator;
  readonly #copies = new VersionCopies();

  constructor(options: ForwardedGetsOptions) {
    this.#options = options;
    this.#host = options.host;
    this.#access = options.access;
  }

  async handle({ partitions, gets }: GetsRequest): Promise<GetsResponse> {
    // Until no member is missing, this data directory may belong to another member (rule new-directory-new-member).
    if (this.#host.missingMembers.length > 0 || gets.length > MAX_GETS) return { terms: [], results: [] };
    const terms = partitions.map((partition) => this.#termOf(partition));
    const results = gets.map(() => DECLINED);
    const memory = new ResponseMemory(this.#options.memory.share('peer'));
    const hasRoom = (): boolean => memory.bytes < MAX_VALUES_BYTES && !memory.isRefused;
    const waiting: Promise<void>[] = [];
    let led: LedPartition | null = null;
    for (let i = 0; i < gets.length && hasRoom(); i++) {
      if (!this.#isAllowed(gets[i]!)) continue;
      const key = hashKey(gets[i]!.bytes, this.#host.groups.length);
      // The gets of a partition follow each other.
      if (led?.confirmation.group.partition !== key.partition) led = this.#lead(key.partition);
      if (led === null) continue;
      const { term, voters, confirmation } = led;
      const reading = this.#read(key, confirmation, (version) => {
        if (hasRoom() && memory.tryAdd(version?.value.length ?? 0)) results[i] = { term, voters, version };
      });
      if (reading !== null) waiting.push(reading);
    }
    if (waiting.length > 0) await Promise.all(waiting);
    memory.share.release();
    return { terms, results };
  }

  #termOf(partition: number): FollowerTerm {
    const raft = this.#host.groups[partition]?.raft;
    if (raft === undefined) return { term: 0, member: NO_MEMBER };
    return { term: raft.term, member: raft.repairing || raft.leader === NO_MEMBER ? NO_MEMBER : raft.id };
  }

  #lead(partition: number): LedPartition | null {
    const group = this.#host.groups[partition]!;
    const confirmation = this.#options.confirmations.asLeader(group);
    return confirmation && { term: group.raft.term, voters: group.raft.configuration.voters, confirmation };
  }

  /** Returns null if the key was in memory, as most keys are. */
  #read(key: Key, { options }: ReadConfirmation, keep: Keep): Promise<void> | null {
    const { localGets } = this.#options;
    const outcome = localGets.tryGet(key.bytes, 0, key.bytes.length, options);
    if (outcome !== 'found' && outcome !== 'absent') return localGets.get(key, options, DECLINE).then(keep, decline);
    keep(outcome === 'found' ? this.#copies.of(localGets.found) : null);
    return null;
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

function decline(error: unknown): void {
  if (error instanceof AssertionFailure) throw error;
}
