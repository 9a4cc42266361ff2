import { addBridge, addHost, findNetemObstacle, type HostNamespace } from './host-namespace.ts';
import type { Links } from './links.ts';
import { Relay } from './relay.ts';
import { obstacleOf, run } from './system.ts';

const BRIDGE = '10.77.0.254';
const PEER_PORT = '9091';

/**
 * A network namespace for each node. All are on one bridge with this process, where the clients
 * run. Rules of iptables drop packets. Delays come from netem if the kernel has it, else
 * connections are redirected through a relay process. Works only inside of `runInside`.
 */
export class NamespaceLinks implements Links {
  readonly description: string;
  readonly #namespaces: ReadonlyMap<string, HostNamespace>;
  readonly #hasNetem: boolean;
  readonly #relay = new Relay();
  readonly #relayPorts = new Map<string, number>();

  private constructor(namespaces: ReadonlyMap<string, HostNamespace>, netemObstacle: string | null) {
    this.#namespaces = namespaces;
    this.#hasNetem = netemObstacle === null;
    const delays = this.#hasNetem
      ? '200 ms by netem'
      : `200 ms by a relay process, as the kernel has no netem (${netemObstacle})`;
    this.description = `a network namespace for each node: cuts and 10 % loss by iptables, ${delays}`;
  }

  static async build(names: readonly string[]): Promise<NamespaceLinks> {
    await run('ip', 'link', 'set', 'lo', 'up');
    await addBridge('br0', BRIDGE);
    const namespaces = new Map<string, HostNamespace>();
    for (const [i, name] of names.entries()) namespaces.set(name, await addHost('br0', `10.77.0.${i + 1}`));
    const links = new NamespaceLinks(namespaces, await findNetemObstacle());
    for (const [name, { address }] of namespaces) {
      links.#relayPorts.set(name, await links.#relay.open(name, BRIDGE, { host: address, port: Number(PEER_PORT) }));
    }
    return links;
  }

  host(node: string): HostNamespace {
    return this.#namespaces.get(node)!;
  }

  async cut(from: string, to: string): Promise<void> {
    await this.#iptables(to, '-A', 'INPUT', '-s', this.host(from).address, '-j', 'DROP');
  }

  async lose(node: string, share: number): Promise<void> {
    const chance = ['-m', 'statistic', '--mode', 'random', '--probability', String(share), '-j', 'DROP'];
    for (const other of this.#others(node)) {
      await this.#iptables(node, '-A', 'INPUT', '-s', this.host(other).address, ...chance);
      await this.#iptables(other, '-A', 'INPUT', '-s', this.host(node).address, ...chance);
    }
  }

  async delay(node: string, delayMs: number): Promise<void> {
    if (this.#hasNetem) {
      await this.#run(node, 'tc', 'qdisc', 'add', 'dev', 'eth0', 'root', 'netem', 'delay', `${delayMs}ms`);
      return;
    }
    for (const other of this.#others(node)) {
      this.#relay.change(node, other, { delayMs });
      await this.#detour(node, other);
      await this.#detour(other, node);
    }
  }

  async heal(): Promise<void> {
    for (const name of this.#namespaces.keys()) {
      await this.#iptables(name, '-F');
      if (!this.#hasNetem) await this.#iptables(name, '-t', 'nat', '-F');
      else await obstacleOf(...this.#command(name, 'tc', 'qdisc', 'del', 'dev', 'eth0', 'root'));
    }
    this.#relay.clear();
    // Otherwise connections through the relay would stay there.
    this.#relay.drop();
  }

  /** New connections to the node's peer port lead through the relay, and the present ones break. */
  async #detour(from: string, to: string): Promise<void> {
    const calls = ['OUTPUT', '-p', 'tcp', '-d', this.host(to).address, '--dport', PEER_PORT];
    const relay = `${BRIDGE}:${this.#relayPorts.get(to)}`;
    await this.#iptables(from, '-t', 'nat', '-A', ...calls, '-j', 'DNAT', '--to-destination', relay);
    await this.#iptables(from, '-A', ...calls, '-j', 'REJECT', '--reject-with', 'tcp-reset');
  }

  async #iptables(node: string, ...parameters: readonly string[]): Promise<void> {
    await this.#run(node, 'iptables', '-w', '5', ...parameters);
  }

  async #run(node: string, ...command: readonly string[]): Promise<void> {
    await run(...this.#command(node, ...command));
  }

  #command(node: string, ...command: readonly string[]): [string, ...string[]] {
    return [...this.host(node).enter, ...command];
  }

  #others(node: string): string[] {
    return [...this.#namespaces.keys()].filter((name) => name !== node);
  }
}
