import { BinaryClient } from '../../../src/client/client.ts';
import { jsonProblem } from '../../../src/encoding/codec/json-scan.ts';
import type { Clock } from '../../../src/ports/clock.ts';
import { TcpServer } from '../../../src/server/api/binary/tcp-server.ts';
import { clusterMapOf } from '../../../src/server/node/serve-clients.ts';
import { Metrics } from '../../../src/server/observability/metrics.ts';
import { Prng } from '../../prng.ts';
import { SimMachine } from '../../sim-machine.ts';
import type { Host } from '../host.ts';
import { ROOMY, StagedCluster } from '../staged-cluster.ts';
import { startBalancer } from './balancer.ts';

const PORT = 9090;
const REQUEST_TIMEOUT_MS = 10_000;
/** Holds the writes that arrive while a disk hangs. */
const LOG_RING_BYTES = 4 << 20;
/** The leaders have spread after this time. */
const SETTLE_MS = 4000;

/** A program on a machine of its own. */
export interface Program {
  readonly clock: Clock;
  readonly connect: () => BinaryClient;
}

/** Three nodes that serve the binary protocol, and tick and time out as in production. */
export class ServingCluster extends StagedCluster {
  readonly prng: Prng;
  /** Counts the connections that programs open. */
  connectionCount = 0;
  readonly servers: TcpServer[] = [];

  constructor(seed: number, partitions: number, historyWindowMs: number) {
    const layout = { zones: 'aaa', roundTripsMs: {}, startsUnnamed: true };
    const limits = { ...ROOMY, memtableSizeBytes: 1 << 20, logSegmentSizeBytes: 1 << 20, historyWindowMs };
    super(seed, { nodes: 3, groups: partitions, limits }, LOG_RING_BYTES, undefined, layout);
    this.prng = new Prng(seed);
    for (const host of this.cluster.hosts)
      host.changeOptions = (options) => ({ ...options, requestTimeoutMs: REQUEST_TIMEOUT_MS });
  }

  async startServing(): Promise<void> {
    await this.start();
    for (const host of this.cluster.hosts) this.servers.push(await this.run(this.#serve(host)));
    await this.scheduler.runFor(SETTLE_MS);
  }

  /** Programs reach the balancer as the host `balancer`. */
  startBalancer(nodes: readonly string[]): Promise<void> {
    return this.run(startBalancer(this.#portsOf('balancer').network, PORT, nodes));
  }

  program(name: string, hosts: readonly string[], routing: boolean): Program {
    const { network, clock, random } = this.#portsOf(name);
    const counted = {
      listen: network.listen.bind(network),
      connect: (host: string, port: number) => {
        this.connectionCount++;
        return network.connect(host, port);
      },
    };
    const endpoints = hosts.map((host) => `${host}:${PORT}`);
    return { clock, connect: () => new BinaryClient({ endpoints, routing }, { network: counted, clock, random }) };
  }

  #portsOf(name: string) {
    const machine = SimMachine.inWorld(this.scheduler, this.prng.fork());
    return { network: this.cluster.network.attach(name, machine), clock: machine.clock, random: machine.random };
  }

  #serve({ name, running }: Host): Promise<TcpServer> {
    const { node, machine } = running!;
    return TcpServer.listen({
      network: this.cluster.network.streams.host(name),
      host: name,
      port: PORT,
      service: node.service,
      clock: machine.clock,
      random: machine.random,
      checkJson: jsonProblem,
      metrics: new Metrics(),
      // Simulated nodes announce no client port.
      clusterMap: () => {
        const map = clusterMapOf(node);
        return { ...map, nodes: map.nodes!.map((each) => ({ ...each, port: PORT })) };
      },
    });
  }
}
