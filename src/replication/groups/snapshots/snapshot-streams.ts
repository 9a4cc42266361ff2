import { AssertionFailure } from '../../../base/assert.ts';
import { CairnError } from '../../../base/errors.ts';
import type { ReplicaSnapshot, ReplicaSnapshotRequest } from '../../../storage/engine/snapshot/replica-snapshot.ts';
import type { DataDirectory } from '../../raft/configuration.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { SnapshotMessage } from '../../raft/message.ts';
import type { Group } from '../group.ts';
import { decodeHeader, type SnapshotHeader } from './snapshot-header.ts';
import { SnapshotReceiver, type BulkSource, type SnapshotReceiverOptions } from './snapshot-receiver.ts';
import { SnapshotSender, type BulkSink } from './snapshot-sender.ts';

export interface SnapshotStreamsOptions extends SnapshotReceiverOptions {
  readonly history: { readonly floor: number };
  readonly openSnapshot: (request: ReplicaSnapshotRequest) => Pick<ReplicaSnapshot, 'next' | 'rewind' | 'close'>;
  readonly openBulk: (to: DataDirectory, header: Uint8Array) => Promise<BulkSink>;
  /**
   * The transfer to this member has succeeded or failed. `wasBegun` is false if one of the two nodes
   * has too many streams.
   */
  readonly onSent: (group: Group, member: MemberId, wasBegun: boolean) => void;
}

/**
 * No new transfer begins while this many streams are sent. Each uses a view of the tables. Interrupted transfers do
 * not count, so that a receiver that has died does not block other receivers.
 */
const MAX_SENT = 2;

/**
 * Sends and receives snapshots of groups. If a transfer fails and cannot be resumed, the leader's core asks for another
 * snapshot.
 */
export class SnapshotStreams {
  readonly #options: SnapshotStreamsOptions;
  readonly #receiver: SnapshotReceiver;
  readonly #sending = new Map<string, SnapshotSender>();
  /** Snapshots that were postponed because of MAX_SENT, oldest first. The keys are those of `#sending`. */
  readonly #postponed = new Map<string, { group: Group; member: MemberId; to: DataDirectory }>();
  #isClosed = false;
  sent = 0;
  /** How often this node has resumed a transfer as its sender. */
  resumed = 0;

  constructor(options: SnapshotStreamsOptions) {
    this.#options = options;
    this.#receiver = new SnapshotReceiver(options);
  }

  get received(): number {
    return this.#receiver.received;
  }

  /** Begins to stream what the group has applied. Call it between two entries, not while one is applied. */
  send(group: Group, member: MemberId, to: DataDirectory): void {
    const name = `${group.groupId}:${member}`;
    if (this.#sending.has(name)) return;
    if ([...this.#sending.values()].filter(({ isInterrupted }) => !isInterrupted).length >= MAX_SENT) {
      this.#postponed.set(name, { group, member, to });
      this.#options.onSent(group, member, false);
      return;
    }
    this.#postponed.delete(name);
    let wasBegun = true;
    let hasFailed = false;
    this.#transfer(name, group, member, to)
      .catch((error: unknown) => {
        hasFailed = true;
        if (error instanceof AssertionFailure) return this.#options.onFatal(error);
        const reason = error instanceof Error ? error.message : String(error);
        if (error instanceof CairnError && error.code === 'overloaded') wasBegun = false;
        this.#options.logger.warn(
          { partition: group.partition, to: to.nodeId, reason },
          'could not send a snapshot of a partition to another node',
        );
      })
      .finally(() => {
        this.#sending.delete(name);
        this.#options.onSent(group, member, wasBegun);
        // Unless the replica is to blame, the next stream to the same node would probably fail too.
        this.#sendPostponed(hasFailed && !group.raft.isDamaged ? to.nodeId : null);
      });
  }

  /**
   * Begins the next snapshot at once. Its core would ask again only after an election timeout, and by then the retry of a
   * failing snapshot could have taken the slot (rule stalled-work-yields).
   */
  #sendPostponed(failedNodeId: string | null): void {
    if (this.#isClosed) return;
    for (const [name, { group, member, to }] of this.#postponed) {
      if (to.nodeId === failedNodeId || group.raft.isDamaged) continue;
      this.#postponed.delete(name);
      if (group.raft.awaitsSnapshot(member)) return this.send(group, member, to);
    }
  }

  /** Takes a stream that another node began. */
  receive(groupOf: (groupId: number) => Group | undefined, bytes: Uint8Array, source: BulkSource): void {
    let header: SnapshotHeader;
    try {
      header = decodeHeader(bytes);
    } catch (error) {
      source.refuse(`the snapshot has a malformed header: ${error instanceof Error ? error.message : String(error)}`);
      return;
    }
    const { message } = header;
    const group = groupOf(message.group);
    if (group === undefined || group.raft.id !== message.to) {
      source.refuse(
        `the snapshot is meant for another replica: this node is not member ${message.to} of group ${message.group}`,
      );
    } else this.#receiver.take(group, header, source);
  }

  /** Ends the interrupted transfers. The other transfers end with their connections. */
  close(): void {
    this.#isClosed = true;
    this.#receiver.close();
  }

  async #transfer(name: string, group: Group, member: MemberId, to: DataDirectory): Promise<void> {
    const { history, clock, logger, openSnapshot, openBulk } = this.#options;
    const { raft, replicaId, partition } = group;
    const message = snapshotMessage(group, member, history.floor);
    const { index, floor, revision } = message.snapshot;
    // Opened before the first `await`, so it shows the state at exactly this index.
    const snapshot = openSnapshot({ replicaId, floor, revision });
    try {
      // From now on, the log retains the entries that follow the snapshot.
      raft.snapshotBegun(member, index);
      const sender = new SnapshotSender({
        clock,
        message,
        snapshot,
        openBulk: (header) => openBulk(to, header),
        // An obsolete transfer would keep the member from receiving the snapshot of its next leader.
        isNeeded: () => !this.#isClosed && group.raft.expectsSnapshot(member, index),
        onResumed: (chunk, { message: reason }) => {
          this.resumed++;
          logger.info({ partition, to: to.nodeId, chunk, reason }, 'resumed the transfer of a snapshot');
        },
      });
      this.#sending.set(name, sender);
      await sender.run();
      this.sent++;
      logger.info({ partition, to: to.nodeId, index }, 'snapshot sent');
    } finally {
      snapshot.close();
    }
  }
}

/** Describes a snapshot of what the group has applied. */
function snapshotMessage(group: Group, to: MemberId, floor: number): SnapshotMessage {
  const { groupId, appliedIndex: index, appliedTerm: term, appliedRevision: revision, raft } = group;
  const at = raft.configurationAt(index);
  if (at === undefined) throw new AssertionFailure(`the configuration of group ${groupId} at ${index} is known`);
  const snapshot = { index, term, revision, configuration: at.configuration, configIndex: at.index, floor };
  return { type: 'snapshot', group: groupId, from: raft.id, to, term: raft.term, snapshot };
}
