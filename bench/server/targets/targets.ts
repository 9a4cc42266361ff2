// `--targets`: whether one node on this machine reaches the project's two targets.
import path from 'node:path';
import { startCairn } from '../../runner/cairn-node.ts';
import { KEY_COUNT, preload, userKeyOf, valueOf } from '../../runner/data-set.ts';
import type { Bench, Figure, Row } from '../../runner/row.ts';
import { documentOf } from '../value-sizes.ts';
import { autocannonLoad, clientLoad, leanLoad, readEveryKey, type Load } from './loads.ts';
import { rateFigure } from './measure.ts';
import { OPERATIONS, PROTOCOLS, SIZES, targetFigureName, type Size } from './report.ts';

const DOCUMENTS = { count: 1000, bytes: 2000 };
const LOADS: Readonly<Record<keyof typeof PROTOCOLS, Load>> = {
  binary: clientLoad,
  'http-lean': leanLoad,
  http: autocannonLoad,
};

/** Starts a node with `valueAt` in each key, and reports its rates. The writes store `values`. */
async function measureSize(
  bench: Bench,
  size: Size,
  values: readonly object[],
  valueAt: (number: number) => unknown,
): Promise<void> {
  const node = await startCairn(path.join(bench.folder, size));
  await preload(node, KEY_COUNT, userKeyOf, valueAt);
  await readEveryKey(node);
  // The reads come first, so that the flushes and compactions of the writes do not count as their CPU time.
  for (const operation of ['read', 'write'] as const) {
    for (const protocol of SIZES[size].protocols) {
      const name = targetFigureName(operation, protocol, size);
      const title = `${OPERATIONS[operation].title} of ${SIZES[size].title}, ${PROTOCOLS[protocol]}`;
      bench.report(await rateFigure({ name, title }, node, LOADS[protocol], { operation, values }, bench));
    }
  }
  await node.child.stop('SIGKILL');
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  await measureSize(bench, '100-bytes', [valueOf(30)], valueOf);
  const documents = Array.from({ length: DOCUMENTS.count }, () => documentOf(DOCUMENTS.bytes).value);
  await measureSize(bench, '2-kb', documents, (number) => documents[number % documents.length]);
  return [];
}

export const targets: Row = {
  name: 'targets',
  title: 'one node against the targets of 10,000 durable writes and 50,000 reads a second',
  run,
};
