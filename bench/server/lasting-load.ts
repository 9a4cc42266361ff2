// The rate of puts that one node keeps up once its compactions are in their steady state. A short benchmark shows only
// how fast the node fills its memtables and level 0.
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { CairnClient } from '../../src/client/index.ts';
import { startCairn } from '../runner/cairn-node.ts';
import { diskBytes } from '../runner/data-files.ts';
import type { Bench, Figure, Row } from '../runner/row.ts';
import { plainFigure } from '../runner/statistics.ts';
import { OPERATIONS } from './targets/report.ts';
import { documentOf } from './value-sizes.ts';

const SIZES = [
  { name: '100-bytes', title: '100 bytes', bytes: 100 },
  { name: '2-kb', title: '2 KB', bytes: 2000 },
];
const KEYS = 1_000_000;
const DOCUMENTS = 20_000;
const IN_FLIGHT = 1000;
const PERIOD_MS = 30_000;
/** The store reaches its final size when the default history of ten minutes is full. */
const WARM_UP_PERIODS = 22;
const MEASURED_PERIODS = 6;

const below = (count: number): number => Math.floor(Math.random() * count);

async function measure(bench: Bench, { name, title, bytes }: (typeof SIZES)[number]): Promise<void> {
  const folder = fs.mkdtempSync(path.join(bench.folder, `${name}-`));
  const documents = Array.from({ length: bench.quick ? 10 : DOCUMENTS }, () => documentOf(bytes).bytes);
  const { child, clientPort } = await startCairn(folder);
  const client = new CairnClient({ endpoints: [`127.0.0.1:${clientPort}`] });
  const state = { puts: 0, hasEnded: false };
  const putUntilEnd = async (): Promise<void> => {
    for (; !state.hasEnded; state.puts++) {
      await client.putRaw(`doc:${below(KEYS)}`, documents[below(documents.length)]!, {
        contentType: 'application/json',
      });
    }
  };
  const rates: number[] = [];
  const takeRates = async (): Promise<void> => {
    while (rates.length < WARM_UP_PERIODS + MEASURED_PERIODS && !state.hasEnded) {
      const [putsBefore, startMs] = [state.puts, performance.now()];
      await sleep(bench.quick ? 50 : PERIOD_MS);
      rates.push((1000 * (state.puts - putsBefore)) / (performance.now() - startMs));
      bench.say(`${title}: ${Math.round(rates.at(-1)!)} puts a second`);
    }
    state.hasEnded = true;
  };
  try {
    await Promise.all([takeRates(), ...Array.from({ length: IN_FLIGHT }, putUntilEnd)]);
  } finally {
    state.hasEnded = true;
    await client.close();
    await child.stop('SIGKILL');
  }
  const { target } = OPERATIONS.write;
  bench.report({
    ...plainFigure(`lasting-load-${name}`, `puts of ${title}`, '/s', rates.slice(WARM_UP_PERIODS)),
    bar: { reach: target, aim: target, better: 'higher' },
  });
  bench.report(plainFigure(`lasting-load-${name}-disk`, `disk space with ${title}`, 'GB', [diskBytes(folder) / 1e9]));
  fs.rmSync(folder, { recursive: true });
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  for (const size of SIZES) await measure(bench, size);
  return [];
}

export const lastingLoad: Row = {
  name: 'lasting-load',
  title: 'the rate of puts that one node keeps up for minutes, with values of 100 bytes and 2 KB',
  isLong: true,
  run,
};
