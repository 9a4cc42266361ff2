// The leader of the mirror's meta group follows the source. A heartbeat each second fetches the source's lineage,
// settings and time, and page-store.ts stores the source's pages. After a failure the replicator reconnects, and
// resumes from the state in the meta group. Only the current leader can change that state, so a replicator that was
// replaced without noticing cannot move the watermark.

import { CairnError, errorOrThrow } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import type { Position } from '../../replication/cluster/timelines.ts';
import { backOffMs, sleep } from '../../ports/backoff.ts';
import { followingProblem } from './link-errors.ts';
import type { SourceConnection, SourceLink } from './link.ts';
import type { PageQueue } from './page-queue.ts';
import { PageStore } from './page-store.ts';
import { isBlankEdge, takePrefixes } from './prefix-change.ts';
import { learnedMembers, type MemberFields } from './source-members.ts';
import type { Fencing } from './standby/stages.ts';
import type { Lineage, MirrorState } from './state.ts';
import { divergedWatermark, whyDiverged, whyRewound } from './succession.ts';
import type { MirrorContext } from './context.ts';

interface HeartbeatResponse {
  readonly instant: Revision;
  readonly asOfMs: number;
  readonly history: Lineage;
  /** See `MirrorState.timeline`. */
  readonly timeline: string | undefined;
  /** Where the mirror's stored timeline ends on the source, or null if that timeline has not ended. */
  readonly timelineEnd: Position | null;
  /** See `MirrorState.revisionsAheadMs`. */
  readonly aheadMs: number;
  readonly settingsTag: string;
  /** Empty if the mirror already has the current settings. */
  readonly settings: string;
  /** If the source is fenced, the id of the lineage that its successor begins. Otherwise ''. */
  readonly successorId: string;
  /** True if the heartbeat has requested the settings. */
  readonly hasSettings: boolean;
  readonly nodes: MemberFields;
}

const HEARTBEAT_MS = 1000;
/** Heartbeats are frequent during a promotion, because writes wait until the source's last revision is known. */
const FENCING_HEARTBEAT_MS = 50;
/** Each crash of the source moves its revisions a few seconds ahead. Such small changes are not stored. */
const MIN_AHEAD_CHANGE_MS = 5000;
const PAUSES_MS = [100, 2000] as const;

/** Replicates the source into this mirror until `stop`. After each failure, it starts a new session. */
export class SourceReplicator {
  /** Why the last attempt has failed. Null while the source answers, and before the first attempt has ended. */
  error: string | null = null;
  readonly #context: MirrorContext;
  #session: Session | null = null;
  #failures = 0;
  #isStopped = false;

  constructor(context: MirrorContext, link: SourceLink) {
    this.#context = context;
    void this.#run(link);
  }

  stop(): void {
    this.#isStopped = true;
    this.#session?.end(new CairnError('not_leader', "this node has stopped replicating from the mirror's source"));
  }

  /** Asks the source for a fresh read timestamp. Rejects with `not_ready` while no session has begun. */
  readTimestamp(): Promise<Revision> {
    const session = this.#session;
    if (session?.hasBegun === true) return session.readTimestamp();
    return Promise.reject(new CairnError('not_ready', 'this mirror is connecting to its source; retry'));
  }

  sendHeartbeat(): void {
    this.#session?.wake();
  }

  async #run(link: SourceLink): Promise<void> {
    const { role, partitions, clock, random } = this.#context;
    while (!this.#isStopped) {
      try {
        await takePrefixes(role, partitions, link.prefixes);
        const connection = await link.connect();
        if (this.#isStopped) return;
        this.#session = new Session(this.#context, connection);
        await this.#session.run(() => this.#connected(connection));
      } catch (error) {
        const failure = errorOrThrow(error);
        if (this.#isStopped) return;
        // A split or a planned restart of a source's node is no outage, so reads wait for the next session.
        if (failure.code !== 'shutting_down') this.#failed(failure);
      }
      this.#session = null;
      await sleep(clock, backOffMs(random, ...PAUSES_MS, ++this.#failures));
    }
  }

  #failed(failure: CairnError): void {
    const { role, logger } = this.#context;
    const message = followingProblem(failure, role.state.isStandby);
    if (this.error !== message) logger.warn({ reason: message }, 'the mirror cannot follow its source');
    this.error = message;
  }

  #connected({ endpoint }: SourceConnection): void {
    this.#context.logger.info({ endpoint }, 'the mirror follows its source');
    this.error = null;
    this.#failures = 0;
  }
}

/** Replicates over one connection, until the first error. */
class Session {
  /** True once the source's lineage is verified and its settings are stored. */
  hasBegun = false;
  /** Ends the pause between two heartbeats. */
  wake: () => void = () => {};
  readonly #context: MirrorContext;
  readonly #connection: SourceConnection;
  #generation = 0;
  #settingsTag = '';
  #queue: PageQueue | null = null;
  #ending: CairnError | null = null;

  constructor(context: MirrorContext, connection: SourceConnection) {
    this.#context = context;
    this.#connection = connection;
  }

  /** Runs until the session ends, and rejects with the reason. Calls `onFollowing` when the first page is stored. */
  async run(onFollowing: () => void): Promise<void> {
    try {
      this.#generation = (await this.#context.role.latest()).generation;
      // The first heartbeat bypasses the source's cache, which may have older settings than the previous session
      // stored.
      const pulse = await this.#heartbeat(true, true);
      // A mirror that already has a copy keeps following, because stopping it would put the source's data at risk.
      if (this.#context.role.state.mark === null) this.#context.copied.refusePlainCopy(pulse.settings);
      await this.#adoptLineage(pulse);
      await this.#applyHeartbeat(pulse);
      this.hasBegun = true;
      void this.#sendHeartbeats();
      const session = {
        generation: () => this.#generation,
        change: this.#change,
        open: this.#open,
        heartbeat: async () => this.#applyHeartbeat(await this.#heartbeat(false, true)),
        fail: (error: CairnError) => this.end(error),
        onFollowing,
      };
      await new PageStore({ ...this.#context, ...session }).run();
    } catch (error) {
      const reason = this.#ending ?? errorOrThrow(error);
      this.end(reason);
      // A split of the source ends only the stream. Forwarded writes wait on this connection until the split is over,
      // whereas a new connection would time out. A node that really shuts down ends the connection itself.
      if (reason.code !== 'shutting_down') this.#connection.end();
      throw reason;
    }
  }

  end(reason: CairnError): void {
    this.#ending ??= reason;
    this.hasBegun = false;
    this.#queue?.stop(reason);
  }

  async readTimestamp(): Promise<Revision> {
    const pulse = await this.#heartbeat(true, false);
    await this.#applyHeartbeat(pulse);
    if (pulse.successorId !== '') {
      throw new CairnError(
        'not_ready',
        'the source is demoted and accepts no more writes, because a standby is taking over; retry',
      );
    }
    return pulse.instant;
  }

  async #sendHeartbeats(): Promise<void> {
    try {
      for (await this.#pause(); this.#ending === null; await this.#pause()) {
        await this.#applyHeartbeat(await this.#heartbeat(false, true));
      }
    } catch (error) {
      this.end(errorOrThrow(error));
    }
  }

  #pause(): Promise<void> {
    const { clock, role } = this.#context;
    return new Promise((resolve) => {
      clock.setTimer(role.state.promotion?.stage === 'fencing' ? FENCING_HEARTBEAT_MS : HEARTBEAT_MS, resolve);
      this.wake = resolve;
    });
  }

  async #heartbeat(isFresh: boolean, withSettings: boolean): Promise<HeartbeatResponse> {
    const { clock, role, requestTimeoutMs } = this.#context;
    const sentMs = clock.monotonicMs();
    const { history, mark, copy } = role.state;
    const neededFrom = copy?.revision || mark?.revision || 0;
    // The source cannot be rewound while the connection lasts, so only the first heartbeat checks the timeline.
    const timeline = this.hasBegun ? '' : (role.state.timeline ?? '');
    const beat = {
      timeline,
      isFresh,
      withSettings,
      settingsTag: this.#settingsTag,
      mark: mark?.revision ?? 0,
      neededFrom,
    };
    // A heartbeat without settings serves client reads, so it has a fixed timeout. Its failure does not end the
    // session.
    const extendsTimeout = withSettings;
    const { pulse } = await this.#connection.call(
      { historyId: history?.id ?? '', beat },
      requestTimeoutMs,
      extendsTimeout,
    );
    if (!pulse?.historyId) throw new CairnError('protocol_error', 'the source sent an invalid response to a heartbeat');
    const ancestors = (pulse.ancestors ?? []).map(({ id, lastRevision, nextRevision }) => ({
      id: id ?? '',
      lastRevision: lastRevision ?? 0,
      nextRevision: nextRevision ?? 0,
    }));
    return {
      instant: pulse.instant ?? 0,
      asOfMs: sentMs - (pulse.ageMs ?? 0),
      history: { id: pulse.historyId, beganAt: pulse.beganAt ?? 0, ancestors },
      timeline: pulse.timeline || undefined,
      timelineEnd: pulse.timelineEnd
        ? { lastChange: pulse.timelineEnd.lastChange ?? 0, revision: pulse.timelineEnd.revision ?? 0 }
        : null,
      aheadMs: (pulse.aheadSeconds ?? 0) * 1000,
      settingsTag: pulse.settingsTag ?? '',
      settings: pulse.settings ?? '',
      successorId: pulse.successorId ?? '',
      hasSettings: withSettings,
      nodes: pulse.nodes ?? [],
    };
  }

  async #applyHeartbeat(pulse: HeartbeatResponse): Promise<void> {
    const { history, instant, asOfMs, aheadMs, settings, settingsTag, successorId, hasSettings } = pulse;
    const { role, staleness } = this.#context;
    if (this.#ending !== null) throw this.#ending;
    if (history.id !== role.state.history?.id)
      throw new CairnError(
        'unavailable',
        'the source was replaced, for example by a promoted standby, so the mirror must connect again',
      );
    if (hasSettings && pulse.timeline !== role.state.timeline) await this.#change(() => ({ timeline: pulse.timeline }));
    if (pulse.nodes.length > 0) await this.#storeMembers(pulse.nodes);
    if (settings !== '') {
      await this.#adoptSettings(settings);
      this.#settingsTag = settingsTag;
    }
    const isAheadNew = Math.abs(aheadMs - (role.state.revisionsAheadMs ?? 0)) >= MIN_AHEAD_CHANGE_MS;
    if (isAheadNew && hasSettings && successorId === '') await this.#change(() => ({ revisionsAheadMs: aheadMs }));
    if (successorId === '') staleness.recordTimestamp({ revision: instant, asOfMs });
    else if (hasSettings) await this.#storeLastRevision(successorId, instant);
  }

  async #storeMembers(nodes: MemberFields): Promise<void> {
    const { role, mirrorFrom } = this.#context;
    const stored = role.state.sourceMembers;
    const sourceMembers = learnedMembers(stored, mirrorFrom!.endpoints, this.#connection, nodes);
    if (JSON.stringify(sourceMembers) !== JSON.stringify(stored)) await this.#change(() => ({ sourceMembers }));
  }

  /** Stores the users and schemas of the source, unless this session or its generation is over. */
  async #adoptSettings(json: string): Promise<void> {
    const { role, copied } = this.#context;
    const isCurrent = (): boolean => this.#isCurrent(role.state);
    const { isEncrypted, hasBackup, clusterVersion } = await copied.adopt(json, role.state.isStandby, isCurrent);
    const { isSourceEncrypted, sourceHasBackup, sourceVersion } = role.state;
    if (isEncrypted === isSourceEncrypted && hasBackup === sourceHasBackup && clusterVersion === sourceVersion) return;
    const facts = { isSourceEncrypted: isEncrypted, sourceHasBackup: hasBackup, sourceVersion: clusterVersion };
    await role.setting.change((state) => (isCurrent() ? { ...state!, ...facts } : null));
  }

  /** Records the fenced source's last revision in the promotion. The source's final settings must be stored already. */
  async #storeLastRevision(successorId: string, lastRevision: Revision): Promise<void> {
    const awaited = ({ promotion }: MirrorState): Fencing | null =>
      promotion?.stage === 'fencing' && promotion.id === successorId && promotion.lastRevision === 0 ? promotion : null;
    if (awaited(this.#context.role.state) === null) return;
    await this.#change((state) => {
      const fencing = awaited(state);
      return fencing === null ? {} : { promotion: { ...fencing, lastRevision } };
    });
  }

  /** Adopts the source's lineage if it continues the mirror's data. Otherwise records that the mirror has diverged. */
  async #adoptLineage({ history, timeline, timelineEnd }: HeartbeatResponse): Promise<void> {
    const { role } = this.#context;
    const own = role.state.history;
    if (own?.id === history.id) return this.#checkTimeline(timelineEnd);
    if (own === null) return this.#change(() => ({ history }));
    // A former source may respond before it is fenced. The mirror must keep looking for the current source.
    if (own.ancestors.some(({ id }) => id === history.id)) {
      throw new CairnError(
        'unavailable',
        `${this.#connection.endpoint} is a former source that has not been demoted yet, ` +
          'so this mirror does not follow it',
      );
    }
    const highest = await this.#highestRevision();
    // An edge that was first started with the address of another cluster has nothing to lose.
    const isBlank = highest === 0 && isBlankEdge(role.state);
    const divergence = isBlank ? null : whyDiverged(role.state, history, highest);
    if (divergence === null)
      return this.#change(({ copy }) => ({
        history,
        timeline,
        fence: undefined,
        copy: copy && { ...copy, revision: 0 },
      }));
    await this.#diverge(divergence, history);
  }

  /**
   * Diverges if the source was started from an older copy that lacks changes of this mirror
   * (rule readers-notice-a-rewind).
   */
  async #checkTimeline(end: Position | null): Promise<void> {
    if (end === null) return;
    const highest = await this.#highestRevision();
    const divergence = whyRewound(this.#context.role.state, end, highest);
    if (divergence !== null) await this.#diverge(divergence);
  }

  /** Begins a new generation, which rejects late rows of earlier replicators. Returns the highest stored revision. */
  async #highestRevision(): Promise<Revision> {
    await this.#change(({ generation }) => ({ generation: generation + 1 }));
    const sealed = await this.#context.partitions.seal(this.#generation);
    return Math.max(...sealed.map((partition) => partition.highest));
  }

  async #diverge(divergence: string, found?: Lineage): Promise<never> {
    this.#context.logger.error({ reason: divergence }, 'the mirror has diverged from its source');
    await this.#change((state) => ({ divergence, ...(found && { mark: divergedWatermark(state, found) }) }));
    throw new CairnError('mirror_refused', divergence);
  }

  #isCurrent({ role, generation }: MirrorState): boolean {
    return this.#ending === null && role === 'mirror' && generation === this.#generation;
  }

  /** Changes members of the state, unless this session or its generation is over. */
  readonly #change = async (next: (state: MirrorState) => Partial<MirrorState>): Promise<void> => {
    const stored = await this.#context.role.setting.change((state) => {
      if (state !== null && this.#isCurrent(state)) return { ...state, ...next(state) };
      throw (
        this.#ending ??
        new CairnError(
          'not_ready',
          'this node stopped replicating from the source, ' +
            'because this cluster is being promoted or its replication was restarted',
        )
      );
    });
    this.#generation = stored!.generation;
  };

  readonly #open = (follow: Parameters<SourceConnection['follow']>[2]): PageQueue => {
    if (this.#ending !== null) throw this.#ending;
    // The stored prefixes apply, as the nodes of an edge may have been started with different ones.
    const { history, prefixes } = this.#context.role.state;
    return (this.#queue = this.#connection.follow(history!.id, prefixes, follow));
  };
}
