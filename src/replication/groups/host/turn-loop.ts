import type { CairnError } from '../../../base/errors.ts';
import { failpoint } from '../../../base/failpoints.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Engine } from '../../../storage/engine/engine.ts';
import type { Log } from '../../../storage/log/log.ts';
import type { LoadRequest, Ready } from '../../raft/ready.ts';
import { asEntries } from '../entry-kinds.ts';
import type { Group } from '../group.ts';
import type { RevisionClock } from '../revision-clock.ts';
import type { Leaders } from '../leaders.ts';
import { SnapshotStreams } from '../snapshots/snapshot-streams.ts';
import { Applying } from './applying.ts';
import { BatchWindows, type BatchWindowsOptions } from './batch-windows.ts';
import { ClockBounds } from './clock-bounds.ts';
import { Persisting, writingOf } from './persisting.ts';
import { MemberNodes } from './member-nodes.ts';
import type { RaftTransport } from './raft-transport.ts';
import { Reads } from './reads.ts';
import { SnapshotInstalls } from './snapshot-installs.ts';
import { TurnSchedule } from './turn-schedule.ts';

export interface TurnLoopOptions extends BatchWindowsOptions {
  readonly engine: Engine;
  readonly log: Log;
  readonly revisionClock: RevisionClock;
  readonly transport: RaftTransport;
  readonly logger: Logger;
  readonly onFatal: (error: Error) => void;
  /** Knows the leaders that other nodes report. */
  readonly directory: Leaders;
  /**
   * The token of the first ReadIndex round. Earlier processes on this data directory must have used
   * neither it nor a higher one.
   */
  readonly firstReadToken: number;
  readonly snapshotChunkBytes?: number | undefined;
}

/**
 * Calls `ready()` on the cores and carries out the result: after messages arrive, after a write becomes durable, and at
 * the end of each loop turn.
 */
export class TurnLoop {
  readonly turns: TurnSchedule;
  readonly windows: BatchWindows;
  readonly nodes: MemberNodes;
  readonly bounds: ClockBounds;
  readonly persisting: Persisting;
  readonly applying: Applying;
  readonly reads: Reads;
  readonly installs: SnapshotInstalls;
  readonly snapshots: SnapshotStreams;
  /** How many entries `#load` has read. */
  loadedEntries = 0;
  readonly #log: Log;
  readonly #transport: RaftTransport;

  constructor(options: TurnLoopOptions) {
    const { groups, engine, log, clock, revisionClock, transport, logger, onFatal } = options;
    const turns = new TurnSchedule(engine, clock, () => this.endTurn());
    const nodes = new MemberNodes(groups, options.directory);
    const bounds = new ClockBounds(revisionClock, log, clock, turns);
    const persisting = new Persisting(log, bounds, turns, () => this.pollCores());
    const applying = new Applying(groups, engine, clock);
    this.#log = log;
    this.#transport = transport;
    this.turns = turns;
    this.windows = new BatchWindows(options, turns);
    this.nodes = nodes;
    this.bounds = bounds;
    this.persisting = persisting;
    this.applying = applying;
    this.reads = new Reads({ groups, clock, turns, applying, nodes, firstToken: options.firstReadToken });
    this.installs = new SnapshotInstalls({
      groups,
      revisionClock,
      turns,
      persisting,
      applying,
      collect: () => this.#collect(),
      onFatal,
    });
    this.snapshots = new SnapshotStreams({
      history: engine.history,
      clock,
      logger,
      openSnapshot: (request) => engine.replicas.openSnapshot({ ...request, chunkBytes: options.snapshotChunkBytes }),
      beginImport: () => engine.replicas.beginImport(),
      openBulk: (to, header) => transport.openBulk(to, header),
      onReceived: (group, message, importer) => this.installs.received(group, message, importer),
      onSent: (group, member, wasBegun) => {
        group.raft.reportSnapshot(member, wasBegun);
        turns.schedule(group);
      },
      onFatal,
    });
  }

  endTurn(): void {
    this.turns.begin();
    this.#collect();
    this.persisting.appendBacklog();
    // Send before the local write, because a round trip plus a follower's write takes longer.
    this.#transport.flush();
    this.windows.turnEnded();
    this.persisting.seal();
    this.applying.run();
  }

  /** The group has another core now. Ends all that was in progress for the old one. */
  forget(group: Group, why: CairnError): void {
    this.applying.forget(group, why);
    this.reads.forget(group, why);
    this.persisting.forget(group);
    this.installs.forget(group);
  }

  /**
   * Called as soon as a write is durable or messages have arrived, because entries may have committed. The resulting
   * responses and entries can then share the frames at the end of this turn.
   */
  pollCores(): void {
    this.#collect();
    this.applying.run();
  }

  /** Handles one core's `Ready` ahead of the other cores. The group remains scheduled. */
  collectOne(group: Group): void {
    this.#take(group, group.raft.ready());
  }

  /** Calls `ready()` of each scheduled core once. */
  #collect(): void {
    const groups = this.turns.takeGroups();
    if (groups.length === 0) return;
    for (const group of groups) {
      group.isScheduled = false;
      this.#take(group, group.raft.ready());
    }
    this.turns.collectionEnded();
  }

  /** The order of the fields of `Ready` is the order of work. */
  #take(group: Group, ready: Ready): void {
    for (const message of ready.messages) {
      const directory = this.nodes.directoryOf(group, message.to);
      if (directory !== null) this.#transport.send(directory, message);
    }
    if (ready.persist !== null) {
      const writing = writingOf(group, ready.persist);
      this.bounds.mustReach(ready.persist.clockBound);
      if (!this.installs.takes(writing)) this.persisting.append(writing);
    }
    if (ready.committed !== null) this.applying.committed(group, ready.committed.from, ready.committed.to);
    for (const read of ready.reads) this.reads.confirmed(group, read);
    for (const token of ready.refusedReads) this.reads.refused(group, token);
    for (const request of ready.loads) this.#load(group, request);
    for (const member of ready.snapshotsTo) {
      const directory = this.nodes.directoryOf(group, member);
      if (directory !== null) this.snapshots.send(group, member, directory);
    }
    for (const { verdict } of ready.snapshotVerdicts) this.installs.judged(group, verdict);
  }

  /** Reads entries from the log that a follower needs and that its leader no longer has in memory. */
  #load(group: Group, { follower, from, to, maxBytes }: LoadRequest): void {
    const { replicaId, raft } = group;
    const termAt = (index: number): number => raft.termAt(index);
    void this.#log.readEntries({ replicaId, from, to, maxBytes, termAt }).then((found) => {
      const entries = found === null ? null : asEntries(found);
      this.loadedEntries += entries?.length ?? 0;
      failpoint('cluster-entries-loaded');
      raft.entriesLoaded(follower, from, entries);
      this.turns.schedule(group);
    });
  }
}
