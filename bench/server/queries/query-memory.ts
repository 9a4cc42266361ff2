import { startCairn, type CairnNode } from '../../runner/cairn-node.ts';
import { compact, post } from '../../runner/data-set.ts';
import { Unavailable, type Bench, type Figure, type Row } from '../../runner/row.ts';
import { plainFigure } from '../../runner/statistics.ts';
import { loadOrders, PREFIX, REVENUE_BY_STATUS } from './orders.ts';

/** A cache that grows with the data would hide what the query takes. */
const FLAGS = ['--block-cache-size-mb=16'];
const SAMPLE_MS = 20;

/** Each of them needs every value. */
const QUESTIONS = [
  { name: 'sort', title: 'the 100 largest', call: 'query', body: { prefix: PREFIX, sort: ['-total'] } },
  { name: 'sum', title: 'a sum in 5 groups', call: 'aggregate', body: REVENUE_BY_STATUS },
];

/** By how many MB the resident memory is higher during the work than before it. */
async function growthMegabytes({ child }: CairnNode, work: () => Promise<unknown>): Promise<number> {
  const before = child.residentMegabytes();
  if (Number.isNaN(before)) throw new Unavailable('resident memory is read from /proc, which is not here');
  let highest = before;
  const timer = setInterval(() => (highest = Math.max(highest, child.residentMegabytes())), SAMPLE_MS);
  await work().finally(() => clearInterval(timer));
  return Math.max(highest, child.residentMegabytes()) - before;
}

async function run({ folder, quick, say }: Bench): Promise<readonly Figure[]> {
  const figures: Figure[] = [];
  for (const count of quick ? [10_000] : [1_000_000, 10_000_000]) {
    const own = `${folder}/${count}`;
    const size = `${count.toLocaleString('en')} values`;
    say(`writing ${size}`);
    const writer = await startCairn(own);
    await loadOrders(writer, count);
    await compact(writer);
    await writer.child.stop();
    for (const { name, title, call, body } of QUESTIONS) {
      // A new process has no free memory of earlier work, which the query could use unseen.
      const node = await startCairn(own, FLAGS);
      const start = performance.now();
      const growth = await growthMegabytes(node, () =>
        post(`${node.httpUrl}/api/v1/${call}`, { ...body, timeout: 300 }),
      );
      const seconds = (performance.now() - start) / 1000;
      await node.child.stop();
      figures.push(
        plainFigure(`query-${name}-memory-${count}`, `memory for ${title} of ${size}`, 'MB', [growth]),
        plainFigure(`query-${name}-time-${count}`, `its time, on a node that has just started`, 's', [seconds]),
      );
    }
  }
  return figures;
}

export const queryMemory: Row = {
  name: 'queries-memory',
  title: 'memory of a query over a million and over ten million values',
  isLong: true,
  run,
};
