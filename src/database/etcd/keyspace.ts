// The etcd keyspace is one partition, and its *revision* is the revision of that partition's last applied entry. Every
// change of the keyspace is an entry, so a replica that has applied an entry has all changes up to its revision. A read
// therefore needs no closed timestamp: it needs only a *position*, which one ReadIndex round provides.

import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { etcdPartition } from '../../base/etcd-keys.ts';
import type { Revision } from '../../base/times.ts';
import { peerWire } from '../../encoding/codec/peer-protocol.ts';
import { Backoff } from '../../ports/backoff.ts';
import { nextTurn } from '../../ports/slice.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import { jsonRpc, retry, RETRYABLE, type LeaderCalls, type LocalAnswer } from '../../replication/cluster/leader-rpc.ts';
import type { Settings } from '../../replication/cluster/settings.ts';
import { refusalIfDamaged } from '../../replication/groups/damage-refusal.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { Rpc } from '../../replication/peers/rpc.ts';
import { ABSENT, BLOCKED } from '../../storage/engine/engine.ts';
import { isAbsentAt } from '../../storage/lsm/record.ts';
import { LATEST, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import { etcdError } from '../commands/etcd/errors.ts';
import { compactRevisionOf, importOf, isEnabledBy, STATE_KEY } from '../commands/etcd/layout.ts';
import type { Key } from '../commands/key.ts';
import type { Version } from '../commands/state.ts';
import type { LeaderLocks } from '../transactions/leader-locks.ts';
import type { Step } from '../writes/step.ts';
import type { Writer } from '../writes/writer.ts';
import { EnableStep, HeartbeatStep } from './steps.ts';

/** An applied entry of the keyspace's partition. */
export interface Position {
  readonly revision: Revision;
  readonly index: number;
  readonly term: number;
  /** Reads below this revision are rejected. The history window may reject later revisions too. */
  readonly compactRevision: Revision;
}

export interface EtcdKeyspaceOptions extends ClusterContext {
  readonly settings: Pick<Settings, 'refuseOnMirror' | 'role'>;
  readonly calls: LeaderCalls;
  readonly writer: Writer;
  readonly locks: LeaderLocks;
}

/** The leader responds to each request with a position. It appends an entry first, except for `position`. */
interface PositionRequest {
  readonly kind: 'position' | 'enable' | 'heartbeat';
}

const ETCD_POSITION = jsonRpc<PositionRequest, Position>(peerWire.Rpc.ETCD_POSITION, 'the etcd keyspace', {
  position: () => true,
  enable: () => true,
  heartbeat: () => true,
});
const ATTEMPT_MS = 1000;
const PAUSES_MS = [2, 50] as const;

export class EtcdKeyspace {
  readonly group: Group;
  readonly #options: EtcdKeyspaceOptions;
  /** The state that was parsed last, and the revision of its row. */
  #parsed = { revision: 0, compactRevision: 0, isImporting: false };
  #positionOfTurn: Promise<Position> | null = null;
  #notedTerm = 1;

  constructor(options: EtcdKeyspaceOptions) {
    const { groups } = options.host;
    this.group = groups[etcdPartition(groups.length)]!;
    this.#options = options;
    options.serve(ETCD_POSITION, this.#handle);
  }

  /** The node that leads the keyspace, as far as this node knows. */
  get leader(): string | null {
    return this.#options.host.leaderOf(this.group);
  }

  /** The highest Raft term that this node knows. Patroni rejects a node whose term is below an earlier term. */
  get term(): number {
    return Math.max(this.group.raft.term, this.#notedTerm);
  }

  /** Takes each response of the leader, as the local replica may lag or be missing (rule etcd-terms-never-fall). */
  noteTerm<Response extends { readonly term?: number }>(response: Response): Response {
    this.#notedTerm = Math.max(this.term, response.term ?? 0);
    return response;
  }

  /** Throws if this cluster cannot serve the etcd API, whatever its keyspace contains. */
  requireUsable(): void {
    const { settings } = this.#options;
    if (!settings.role.isKnown)
      throw new CairnError(
        'unavailable',
        'this node cannot serve the etcd API until it has learned whether its cluster is a mirror; retry',
      );
    settings.refuseOnMirror('calls of the etcd API');
  }

  /**
   * Like `requireUsable`, but waits until the request timeout for the role, which a source with mirrors must confirm
   * after each start and each split. Returns null if the call need not wait.
   */
  whenUsable(): Promise<void> | null {
    if (!this.#options.settings.role.isKnown) return this.#retried(async () => this.requireUsable());
    this.requireUsable();
    return null;
  }

  /** It is safe to repeat. Rejects with `precondition_failed` if a key is in the way. */
  async enable(): Promise<Position> {
    await this.whenUsable();
    return this.#retried(() => this.#askLeader('enable'));
  }

  /** Appends an entry that changes no key. */
  heartbeat(): Promise<Position> {
    return this.#retried(() => this.#askLeader('heartbeat'));
  }

  /**
   * A position that includes every write which was acknowledged before this call. With `isStale`, the local replica
   * responds even if it lags or has no leader. Rejects with `not_enabled`, or `unavailable` at the request timeout.
   */
  position(isStale = false): Promise<Position> {
    return isStale ? this.#stalePosition() : (this.#positionOfTurn ??= this.#positionAfterTurn());
  }

  async #stalePosition(): Promise<Position> {
    const { role } = this.#options.settings;
    if (!role.isUnconfirmedSource) await this.whenUsable();
    // A replica that is being removed receives no more entries.
    const { configuration, id } = this.group.raft;
    const local = configuration.keeps(id) ? await this.readablePosition() : null;
    const isUsable = local !== null && (await role.isSourceAt(this.group, local.revision));
    return isUsable ? local : this.position();
  }

  /**
   * Rejects with `unavailable` if the local replica stays behind the promotion of its cluster. Its applied revision is
   * then not resolved, so a watch would skip the former source's last changes.
   */
  async requirePromotedReplica(): Promise<void> {
    const { group } = this;
    const isPromoted = async (): Promise<boolean> =>
      group.appliedIndex === 0 || this.#options.settings.role.isSourceAt(group, group.appliedRevision);
    if (await isPromoted()) return;
    await this.position();
    if (!(await isPromoted()))
      throw new CairnError(
        'unavailable',
        'this cluster was just promoted from a standby, ' +
          "and this node's copy of the etcd keys has not caught up yet; retry",
      );
  }

  /** The round begins after all reads of this loop turn have arrived, so its position serves them all. */
  async #positionAfterTurn(): Promise<Position> {
    await nextTurn(this.#options.clock);
    this.#positionOfTurn = null;
    await this.whenUsable();
    return this.#retried(() => (this.group.isCurrent ? this.#confirmedPosition() : this.#askLeader('position')));
  }

  /** The position of the local replica, or null if the keyspace is not enabled there, or is closed for an import. */
  async localPosition(): Promise<Position | null> {
    const { group } = this;
    const { replicaId } = group;
    const reading = this.readLocal(STATE_KEY, LATEST);
    const state = reading instanceof Promise ? await reading : reading;
    if (group.replicaId !== replicaId) return this.localPosition();
    if (!isEnabledBy(state)) return null;
    if (state.revision !== this.#parsed.revision) {
      const isImporting = importOf(state) !== null;
      this.#parsed = { revision: state.revision, compactRevision: compactRevisionOf(state), isImporting };
    }
    if (this.#parsed.isImporting) return null;
    const { compactRevision } = this.#parsed;
    return { revision: group.appliedRevision, index: group.appliedIndex, term: group.appliedTerm, compactRevision };
  }

  /** Like `localPosition`, but also null if the replica is missing or damaged, so that the caller asks the leader. */
  async readablePosition(): Promise<Position | null> {
    if (!this.group.isPresent || this.group.awaitsRepair) return null;
    try {
      return await this.localPosition();
    } catch (error) {
      if (errorOrThrow(error).code === 'not_ready') return null;
      throw error;
    }
  }

  /** Tells why `localPosition` has just resolved with null. */
  closedError(): CairnError {
    return etcdError(this.#parsed.isImporting ? 'importing' : 'not_enabled');
  }

  /** Reads a user key from the local replica. A version that needed no promise is valid only until the next `await`. */
  readLocal({ bytes, hash }: Key, at: Revision): Version | null | Promise<Version | null> {
    const { engine } = this.#options;
    const space = spaceOf(this.group.replicaId, USER_DATA);
    const code = engine.lookup(space, bytes, 0, bytes.length, hash, at);
    if (code === ABSENT) return null;
    const { hit } = engine;
    if (code !== BLOCKED) return liveVersion(hit.bytes, hit.start, hit.length, hit.revision, at);
    const reading = engine.read(space, bytes, hash, at);
    return reading.then(
      (found) => found && liveVersion(found.record, 0, found.record.length, found.revision, at),
      (error: unknown) => {
        throw refusalIfDamaged([this.group], error);
      },
    );
  }

  /** Sends an idempotent request to the leader. Rejects with `unavailable` at the request timeout. */
  callLeader<In, Out>(rpc: Rpc<In, Out>, request: In, local: LocalAnswer<In, Out>): Promise<Out> {
    const { calls, clock } = this.#options;
    return this.#retried(() => calls.ask(this.group.partition, rpc, request, local, clock.monotonicMs() + ATTEMPT_MS));
  }

  /** Paces the attempts of one request, until the request timeout. */
  backoff(): Backoff {
    return new Backoff(this.#options.clock, this.#options.requestTimeoutMs, ...PAUSES_MS);
  }

  async #confirmedPosition(): Promise<Position> {
    const { host } = this.#options;
    const { group } = this;
    const { generation } = group;
    await host.linearize(group);
    const position = await this.localPosition();
    if (group.generation !== generation) throw host.notServing(group);
    // After a fence, the applied entries may have parts of another source's revisions.
    this.requireUsable();
    if (position === null) throw this.closedError();
    return position;
  }

  async #askLeader(kind: PositionRequest['kind']): Promise<Position> {
    const { calls, clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + ATTEMPT_MS;
    return this.noteTerm(await calls.ask(this.group.partition, ETCD_POSITION, { kind }, this.#handle, deadlineMs));
  }

  readonly #handle = async ({ kind }: PositionRequest): Promise<Position> => {
    if (!this.group.isServing) throw this.#options.host.notServing(this.group);
    if (kind === 'enable') await this.#execute(new EnableStep(this.#options.locks));
    if (kind === 'heartbeat') await this.#execute(new HeartbeatStep());
    return this.#confirmedPosition();
  };

  async #execute(step: Step): Promise<void> {
    const outcome = await this.#options.writer.execute(this.group.partition, step);
    if (outcome instanceof CairnError) throw outcome;
  }

  async #retried<T>(attempt: () => Promise<T>): Promise<T> {
    const result = await retry(this.backoff(), attempt, ({ code }) => RETRYABLE.has(code));
    if (result instanceof CairnError) throw new CairnError('unavailable', result.message, { cause: result });
    return result;
  }
}

function liveVersion(
  bytes: Uint8Array,
  recordStart: number,
  recordLength: number,
  revision: Revision,
  at: Revision,
): Version | null {
  return isAbsentAt(bytes, recordStart, at) ? null : { bytes, recordStart, recordLength, revision };
}
