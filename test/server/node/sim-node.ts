import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { openNode, type Node } from '../../../src/server/node/node.ts';
import type { NodeService } from '../../../src/database/service/node-service.ts';
import type { Condition } from '../../../src/database/commands/condition.ts';
import type { PlainWrite } from '../../../src/database/commands/command.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import type { SimMachine } from '../../../sim/sim-machine.ts';
import { aloneOn } from './alone.ts';
import { collectItems } from '../../../src/database/reads/scan-items.ts';
import { LocalOnly } from '../../database/service/local-only.ts';
import { batch, put, remove, type PutOptions, type Written } from '../../../sim/writing.ts';

/**
 * A node on a simulated machine, for tests of one situation. All its keys are in one partition by
 * default.
 */
export class SimNode {
  readonly machine: SimMachine;
  readonly node: Node;
  readonly service: NodeService;

  private constructor(machine: SimMachine, node: Node) {
    this.machine = machine;
    this.node = node;
    this.service = node.localService;
  }

  /** Runs the machine until the node is up. */
  static start(machine: SimMachine, options: Partial<NodeOptions> = {}): Promise<SimNode> {
    return machine.scheduler.run(SimNode.open(machine, options));
  }

  static async open(machine: SimMachine, options: Partial<NodeOptions> = {}): Promise<SimNode> {
    machine.disk.blocking.makeDirectory('/data');
    const alone = aloneOn(machine);
    return new SimNode(
      machine,
      await openNode({ ...alone, ...options, tuning: { ...alone.tuning, ...options.tuning } }),
    );
  }

  /** Runs the machine until the promise settles. */
  run<T>(promise: Promise<T>, limitMs?: number): Promise<T> {
    return this.machine.scheduler.run(promise, limitMs);
  }

  put(name: string, value: string, options: PutOptions = {}): Promise<Written> {
    return put(new LocalOnly(this.service), name, value, options);
  }

  delete(name: string, condition: Condition | null = null): Promise<Written> {
    return remove(new LocalOnly(this.service), name, condition);
  }

  batch(operations: readonly PlainWrite[]): Promise<readonly Written[]> {
    return batch(new LocalOnly(this.service), operations);
  }

  async get(name: string): Promise<string | null> {
    const key = Buffer.from(name);
    const outcome = this.service.tryGet(key, 0, key.length);
    if (outcome === 'absent') return null;
    if (outcome === 'found') {
      const { bytes, start, length } = this.service.found;
      return Buffer.from(bytes.slice(start, start + length)).toString();
    }
    const version = await this.service.get(hashKey(key, this.service.partitionCount), { at: 0 });
    return version === null ? null : Buffer.from(version.value).toString();
  }

  async scan(): Promise<string[]> {
    const all = { startKey: new Uint8Array(), endKey: null, reverse: false, keysOnly: true, at: 0 };
    const scan = await this.service.openScan(all);
    const items = await collectItems(scan, 1000, 1 << 20);
    scan.close();
    return items.map(({ key }) => Buffer.from(key).toString());
  }
}
