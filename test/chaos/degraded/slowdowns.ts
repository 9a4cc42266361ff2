import type { World } from '../faults.ts';
import type { SlowDisks } from './slow-disks.ts';

export interface DegradedWorld extends World {
  readonly disks: SlowDisks;
}

export type End = () => void | Promise<void>;

interface Slowdown {
  readonly what: string;
  /** Returns the function that ends the fault. */
  readonly begin: (world: DegradedWorld, node: string) => End | Promise<End>;
}

/** The period in which Linux enforces the CPU limit of a container. */
const CPU_PERIOD_MS = 100;
const TOP_UP_INTERVAL_MS = 100;
/** A node feels a full disk only when its memtables or its preallocated log are used up. */
const BULK_BYTES = 12 << 20;

/** The ways in which a node fails by half: it keeps running, and stays connected. */
export const SLOWDOWNS = {
  'slow-syncs': {
    what: 'each sync takes 2 s',
    begin: ({ disks }, node) => disks.delay(node, ['syncs'], 2000),
  },
  'hanging-disk': {
    what: 'no sync or read returns',
    begin: ({ disks }, node) => disks.delay(node, ['syncs', 'reads'], 3_600_000),
  },
  'slow-reads': {
    what: 'each read of a file takes 500 ms',
    begin: ({ disks }, node) => disks.delay(node, ['reads'], 500),
  },
  'slow-cpu': {
    what: 'the process runs for 10 of every 100 ms',
    begin: ({ cluster }, node) => {
      let pause: NodeJS.Timeout | undefined;
      const period = setInterval(() => {
        clearTimeout(pause);
        cluster.continue(node);
        pause = setTimeout(() => cluster.stop(node), CPU_PERIOD_MS / 10);
      }, CPU_PERIOD_MS);
      return () => {
        clearInterval(period);
        clearTimeout(pause);
        cluster.continue(node);
      };
    },
  },
  'lossy-link': {
    what: '10 % of the packets to and from other nodes are lost',
    begin: async ({ links }, node) => {
      await links.lose(node, 0.1);
      return () => links.heal();
    },
  },
  'full-disk': {
    what: 'the disk is full',
    begin: async ({ smallDisk, load }) => {
      await smallDisk!.fill();
      const topUp = setInterval(() => smallDisk!.topUp(), TOP_UP_INTERVAL_MS);
      const written = load.writeBulk(BULK_BYTES);
      // The end of the fault reports a failure.
      written.catch(() => undefined);
      return async () => {
        await written;
        clearInterval(topUp);
        smallDisk!.release();
      };
    },
  },
} as const satisfies Record<string, Slowdown>;

export type SlowdownName = keyof typeof SLOWDOWNS;
