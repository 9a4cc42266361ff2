// What the tests of a full disk share.

import assert from 'node:assert/strict';
import { Prng } from '../../../sim/prng.ts';
import type { SimMachine } from '../../../sim/sim-machine.ts';
import type { NodeOptions } from '../../../src/server/node/node-options.ts';
import { SimNode } from './sim-node.ts';

export const KIB = 1024;

/** A node that has its spare segment and the start piece of its ballast. */
export async function start(machine: SimMachine, options: Partial<NodeOptions> = {}): Promise<SimNode> {
  const node = await SimNode.start(machine, { logSegmentSizeBytes: 128 * KIB, ...options });
  await machine.scheduler.runFor(1000);
  return node;
}

/** Other programs fill the disk except for `bytes`. */
export function leaveFree({ disk }: SimMachine, bytes: number): void {
  disk.capacityBytes = disk.usedBytes + bytes;
}

/** A value that can't be compressed. */
export function valueOf(key: string): string {
  const prng = new Prng(Number(key.slice(4)));
  return `"${Array.from({ length: 600 }, () => prng.uint32().toString(36).padStart(7, '0')).join('')}"`;
}

export async function write(node: SimNode, from: number, count: number): Promise<void> {
  for (let i = from; i < from + count; i++) {
    const { code } = await node.run(node.put(`key:${i}`, valueOf(`key:${i}`)));
    assert.equal(code, 'ok', `key:${i}`);
  }
}
