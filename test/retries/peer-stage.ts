import assert from 'node:assert/strict';
import type { Host } from '../../sim/cluster/host.ts';
import { Receivers } from '../../sim/cluster/feeds/receivers.ts';
import { StagedCluster } from '../../sim/cluster/staged-cluster.ts';
import { linksOf } from '../../sim/cluster/zones/zone-layout.ts';
import { INLINE_COMPRESSOR } from '../../sim/ports/inline-compressor.ts';
import { MemoryTarget } from '../../sim/ports/memory-target.ts';
import { Prng } from '../../sim/prng.ts';
import type { Node } from '../../src/server/node/node.ts';
import { fenced, once, type Row } from './row.ts';
import { SlowPeers, type SimTrial } from './slow-peers.ts';

export const PARTITIONS = 4;
/** Each node is alone in its zone. */
const ZONES = 'abc';
/** Background work, such as the move of a leader, has this long to follow a request. */
const SETTLE_MS = 3000;

/** Three simulated nodes. `caller` leads nothing, so its requests go to other nodes. */
export class PeerStage extends StagedCluster {
  /** The host whose writes to the backup target fail. */
  withoutTarget: Host | null = null;
  #roles: readonly Host[] = [];

  constructor() {
    super(1, { nodes: 3, groups: PARTITIONS }, undefined, undefined, {
      zones: ZONES,
      roundTripsMs: linksOf(ZONES, () => 1),
    });
    const { cluster, scheduler } = this;
    const receivers = new Receivers({ scheduler, prng: new Prng(1), reached: cluster.reached });
    receivers.trouble = 'none';
    cluster.feeds = (machine) => ({ sinks: receivers.sinksOf(machine) });
    const files = new Map<string, Uint8Array>();
    cluster.backups = (machine) => {
      const fault = () => (this.withoutTarget?.machine === machine ? 'fails' : null);
      return {
        openTarget: () => new MemoryTarget({ files, clock: machine.clock, fault }),
        compressor: INLINE_COMPRESSOR,
      };
    };
  }

  /** `leader` leads the meta group and the even partitions, and `other` the odd partitions. */
  override async start(): Promise<void> {
    await super.start();
    const { hosts } = this.cluster;
    await this.until('all nodes have the map', () =>
      hosts.every(({ running }) => running!.node.membership.map !== null),
    );
    await this.until('the meta group has a leader', () => this.metaLeader() !== undefined);
    await this.scheduler.runFor(SETTLE_MS);
    this.#roles = [...new Set([this.metaLeader()!, ...hosts])];
    for (let partition = 0; partition < PARTITIONS; partition++) {
      await this.run(this.leader.membership.lead(partition, this.#roles[partition % 2]!.name));
    }
    await this.scheduler.runFor(SETTLE_MS);
  }

  get leader(): Node {
    return this.#roles[0]!.running!.node;
  }

  get other(): Node {
    return this.#roles[1]!.running!.node;
  }

  get caller(): Node {
    return this.#roles[2]!.running!.node;
  }

  /** One key in each partition. */
  get keys(): string[] {
    return Array.from({ length: PARTITIONS }, (_, partition) => this.keysOf(partition, 1)[0]!);
  }
}

/** The scheduler runs until the promise of a step is settled. */
type Step = (stage: PeerStage) => Promise<unknown>;

export interface Story {
  /** The `kind` of the delayed request, if it is JSON. */
  readonly kind?: string;
  /** True if only the requests to `leader` are delayed. */
  readonly isToLeader?: true;
  /** True if the retry differs from the first attempt. */
  readonly isOnlyFirst?: true;
  /** Replaces the start of the cluster. It must run the scheduler itself. */
  readonly start?: (stage: PeerStage) => Promise<void>;
  readonly before?: Step;
  /** Makes a node send the request. */
  readonly call: Step;
  readonly later: Step;
  /** What the later change has changed. */
  readonly state: (stage: PeerStage) => unknown;
}

function trialOf({ kind, start, before, call, later, state, ...story }: Story, isSentAgain: boolean): SimTrial {
  return async (t, rpc) => {
    const stage = new PeerStage();
    t.after(() => stage.cluster.stopAll());
    const peers = new SlowPeers(t, stage.cluster);
    const settle = (): Promise<void> => stage.scheduler.runFor(SETTLE_MS);
    const readState = async (): Promise<unknown> => structuredClone(await stage.run(Promise.resolve(state(stage))));
    await (start?.(stage) ?? stage.start());
    if (before !== undefined) await stage.run(before(stage));
    const to = story.isToLeader && stage.leader.identity.nodeId;
    peers.wanted = { rpc, kind, to, isOnlyFirst: story.isOnlyFirst ?? !isSentAgain };
    await stage.run(call(stage));
    if (isSentAgain) await stage.until('the request is sent again', () => peers.counts.passed > 0);
    else await settle();
    if (!isSentAgain) assert.equal(peers.counts.repeated, 0, 'the request was sent again');
    peers.wanted = null;
    await stage.run(later(stage));
    const acknowledged = await readState();
    for (const deliver of peers.deliveries) {
      await stage.run(deliver());
      assert.deepEqual(await readState(), acknowledged, 'a delayed attempt has undone the later change');
    }
    await settle();
    assert.deepEqual(await readState(), acknowledged, 'a delayed attempt has undone the later change');
  };
}

/** The node must send the request again. */
export function fencedRequest(story: Story): Row<SimTrial> {
  return fenced(trialOf(story, true));
}

/** The node must not send the request again. Its client may, with a session slot. */
export function requestSentOnce(story: Story): Row<SimTrial> {
  return once(trialOf(story, false));
}
