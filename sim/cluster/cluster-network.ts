import type { Prng } from '../prng.ts';
import type { RaftTransport } from '../../src/replication/groups/host/raft-transport.ts';
import type { PeerLimits } from '../../src/replication/peers/limits.ts';
import type { Network } from '../../src/ports/network.ts';
import { PowerLoss } from '../ports/power-loss.ts';
import { uniform } from '../ports/delay.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import { SimNetwork } from '../ports/sim-network.ts';
import type { SimMachine } from '../sim-machine.ts';
import type { SwarmLimits } from './swarm.ts';

const SHORTEST_DELAY_MS = 0.1;
/**
 * The probability that a chunk is split. It is low, because each split takes time, and flow control splits chunks too.
 */
const CUT_PROBABILITY = 0.1;
/** Parts are small, because election timeouts are a fifth of those in production. */
const MAX_PART_BYTES = 16 * 1024;
/** The size of a message without the payloads of its entries. */
const FIELDS_BYTES = 256;

export interface NetworkWeather {
  longestDelayMs: number;
  lossProbability: number;
  duplicateProbability: number;
}

export const FINE_WEATHER: NetworkWeather = { longestDelayMs: 2, lossProbability: 0, duplicateProbability: 0 };

export interface ClusterNetworkOptions {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  /** Raft messages are dropped, duplicated and reordered before they reach a connection. */
  readonly hasMessageFaults: boolean;
  readonly limits: SwarmLimits;
  readonly maxEntryBytes: number;
  readonly maxAppendBytes: number;
  /** The total size of the calls that all clients can have in flight. */
  readonly callsBytes: number;
  /**
   * The round-trip time between two nodes, without faults. Null keeps their link unchanged, by default as in one rack.
   */
  readonly roundTripMs?: ((a: string, b: string) => number | null) | undefined;
}

/**
 * How the nodes of a simulated cluster reach each other: by the connections of production over a
 * simulated network. Frames are split and joined, queues overflow, connections break and are made
 * again.
 */
export class ClusterNetwork {
  readonly streams: SimNetwork;
  readonly #options: ClusterNetworkOptions;
  readonly #prng: Prng;
  readonly #weather: NetworkWeather = { ...FINE_WEATHER };
  /**
   * How often the weather (the loss and delay on all links) has changed. Even a short storm can stall a connection for
   * seconds.
   */
  weathers = 0;
  /** The pairs of nodes that have had a half-open connection. */
  readonly #halfOpen = new Set<string>();
  /** The machine of each node, whose process owns the node's connections. */
  readonly #machines = new Map<string, SimMachine>();
  #lostMessages = 0;

  constructor(options: ClusterNetworkOptions) {
    const { scheduler, prng, limits } = options;
    this.#options = options;
    this.#prng = prng.fork();
    this.streams = new SimNetwork({
      scheduler,
      prng,
      link: { latency: uniform(SHORTEST_DELAY_MS, FINE_WEATHER.longestDelayMs) },
      windowBytes: limits.windowBytes,
      cutProbability: CUT_PROBABILITY,
      inProcess: (host, call) => {
        const machine = this.#machines.get(host)!;
        machine.events.arrive(() => untilPowerFails(machine, call));
      },
      trace: scheduler.trace,
    });
  }

  /** Numbers that are the same in each run of a seed. */
  get fingerprint(): readonly number[] {
    return [this.streams.corruptedSegments, this.#lostMessages];
  }

  /** A process starts on the node's machine. */
  attach(nodeId: string, machine: SimMachine): Network {
    this.#machines.set(nodeId, machine);
    this.#setDistances(nodeId);
    this.streams.startHost(nodeId);
    return this.streams.host(nodeId);
  }

  #setDistances(nodeId: string): void {
    const { roundTripMs } = this.#options;
    if (roundTripMs === undefined) return;
    for (const other of this.#machines.keys()) {
      const bothWaysMs = roundTripMs(nodeId, other);
      if (bothWaysMs === null) continue;
      const distanceMs = bothWaysMs / 2;
      this.streams.link(nodeId, other).distanceMs = distanceMs;
      this.streams.link(other, nodeId).distanceMs = distanceMs;
    }
  }

  /** The node's process has ended. After a power loss, its peers are not notified. */
  detach(nodeId: string, end: 'power-loss' | 'exit'): void {
    this.streams.crashHost(nodeId, end === 'exit' ? 'reset' : 'hang');
  }

  /** Drops all traffic in one direction. */
  cut(from: string, to: string): void {
    this.streams.cutLink(from, to);
  }

  heal(from: string, to: string): void {
    this.streams.healLink(from, to);
  }

  /** Leaves connections half-open: `host` forgets them, and `other` notices only after a period of silence. */
  forgetConnections(host: string, other: string): void {
    this.streams.forgetConnections(host, other);
    this.#halfOpen.add(pairOf(host, other));
  }

  /** Whether one of the two has forgotten a connection to the other since the last call. */
  wasHalfOpen(a: string, b: string): boolean {
    return this.#halfOpen.delete(pairOf(a, b));
  }

  /** Whether the link delivers without loss or extra delay. */
  isPlain(from: string, to: string): boolean {
    const { lossProbability, longestDelayMs } = this.#weather;
    if (lossProbability > 0 || longestDelayMs > FINE_WEATHER.longestDelayMs) return false;
    const { profile } = this.streams.link(from, to);
    if (profile.lossProbability > 0) return false;
    const { bytesPerMs, corruptionProbability } = profile;
    return !this.streams.isCut(from, to) && bytesPerMs === Infinity && corruptionProbability === 0;
  }

  change(weather: Partial<NetworkWeather>): void {
    this.weathers++;
    Object.assign(this.#weather, weather);
    // With message faults, the weather applies to single messages instead of links.
    if (!this.#options.hasMessageFaults) this.#changeLinks();
  }

  #changeLinks(): void {
    const { longestDelayMs, lossProbability } = this.#weather;
    const profile = { latency: uniform(SHORTEST_DELAY_MS, longestDelayMs), lossProbability };
    const hosts = [...this.#machines.keys()];
    for (const from of hosts) {
      for (const to of hosts) if (from !== to) this.streams.setLink(from, to, profile);
    }
  }

  healAll(): void {
    Object.assign(this.#weather, FINE_WEATHER);
    this.streams.heal();
    this.streams.restoreLinks();
  }

  /**
   * Wraps the transport so that it drops, duplicates and reorders Raft messages, which a real connection would not do.
   */
  carry(machine: SimMachine, transport: RaftTransport): RaftTransport {
    if (!this.#options.hasMessageFaults) return transport;
    const { scheduler } = this.#options;
    const prng = this.#prng;
    return {
      send: (to, message) => {
        const { lossProbability, duplicateProbability, longestDelayMs } = this.#weather;
        const copies = prng.chance(duplicateProbability) ? 2 : 1;
        // The message is copied, because the sender may reuse its memory.
        const travelling = structuredClone(message);
        for (let i = 0; i < copies; i++) {
          if (prng.chance(lossProbability)) {
            this.#lostMessages++;
            continue;
          }
          scheduler.schedule(prng.unit() * longestDelayMs, () =>
            machine.events.arrive(() => {
              if (machine.disk.isOff) return;
              transport.send(to, travelling);
              transport.flush();
            }),
          );
        }
      },
      flush: () => transport.flush(),
      openBulk: (to, header) => transport.openBulk(to, header),
    };
  }

  /** The smallest limits at which an empty queue still holds the largest append, or one call of each client. */
  get peerLimits(): Partial<PeerLimits> {
    const { callsBytes, limits, maxAppendBytes, maxEntryBytes } = this.#options;
    const largestBytes = Math.max(maxAppendBytes + maxEntryBytes, callsBytes) + FIELDS_BYTES;
    return {
      maxFrameBytes: 4 * largestBytes,
      maxQueuedBytes: Math.ceil((largestBytes * 8) / 7) + limits.sendQueueBytes,
      // A frame ends with the first message beyond its target, which may have half the size of a frame.
      frameTargetBytes: Math.min(limits.windowBytes, 2 * largestBytes),
      partBytes: Math.min(limits.windowBytes, MAX_PART_BYTES),
      maxBulkBufferedBytes: limits.windowBytes,
      maxRequests: limits.requestsUnderWay,
      // Within one rack, network delays are faults, so timeouts must not adapt to them.
      ...(this.#options.roundTripMs === undefined && { nearMs: Infinity }),
    };
  }
}

/** The machine may lose power during a synchronous write. */
function untilPowerFails({ disk }: SimMachine, call: () => void): void {
  try {
    call();
  } catch (error) {
    if (!(error instanceof PowerLoss && disk.isOff)) throw error;
  }
}

function pairOf(a: string, b: string): string {
  return [a, b].sort().join(' ');
}
