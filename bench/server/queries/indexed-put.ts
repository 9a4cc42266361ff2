import { startCairn } from '../../runner/cairn-node.ts';
import { KEY_COUNT } from '../../runner/data-set.ts';
import { httpLoad } from '../../runner/http-load.ts';
import type { Bench, Figure, Row } from '../../runner/row.ts';
import { interleave, ratioFigure, type Contestant } from '../../runner/statistics.ts';
import { createIndex, loadOrders, PREFIX } from './orders.ts';

const CONNECTIONS = 64;
/** The differences are small, so the row has more rounds than others. */
const ROUNDS = 9;

const INDEXES = [
  { name: 'put-index-changed', title: 'under an index whose field changes', prefix: PREFIX, field: 'customer' },
  { name: 'put-index-unchanged', title: 'under an index whose field stays', prefix: PREFIX, field: 'status' },
  { name: 'put-outside-index', title: 'outside the prefix of an index', prefix: 'invoice:', field: 'customer' },
];

async function run(bench: Bench): Promise<readonly Figure[]> {
  const { folder, quick, say } = bench;
  const contestants: Contestant[] = [];
  for (const index of [null, ...INDEXES]) {
    const node = await startCairn(`${folder}/${index?.name ?? 'plain'}`);
    if (index !== null) await createIndex(node, index.name, index.prefix, [index.field]);
    await loadOrders(node, quick ? 1000 : KEY_COUNT);
    contestants.push({
      name: index?.title ?? 'without an index',
      run: (seconds) => httpLoad('ORDER-PUT', node.httpUrl, CONNECTIONS, seconds),
    });
  }
  const [plain = [], ...others] = await interleave(quick ? 1 : ROUNDS, bench.seconds, contestants, say);
  return INDEXES.map(({ name, title, prefix }, i) =>
    ratioFigure(
      name,
      `HTTP PUT, ${CONNECTIONS} connections, ${title}`,
      prefix === PREFIX ? { reach: 0.75, aim: 0.9, better: 'higher' } : { reach: 0.98, aim: 1, better: 'higher' },
      { name: 'Cairn', unit: '/s', rounds: others[i]! },
      { name: 'no index', unit: '/s', rounds: plain },
    ),
  );
}

export const indexedPut: Row = { name: 'queries-put', title: 'what an index costs a PUT', run };
