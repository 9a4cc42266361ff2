import path from 'node:path';
import { buildBinaryLoad } from '../../runner/binary-load.ts';
import { startCairn } from '../../runner/cairn-node.ts';
import { FarLink } from '../../runner/far-link.ts';
import type { Bench, Figure, Row } from '../../runner/row.ts';
import { interleave, ratioFigure } from '../../runner/statistics.ts';
import { catchUp, endpointOf, startMirror, stopNodes } from './mirror-node.ts';
import { HTTP_PUTS, MAX_ROUND_SECONDS, PIPELINED_PUTS, putCost } from './put-cost.ts';

/**
 * The link is cut while the source writes at its best rate. The clock runs from the standby's next
 * connection, so its pause between attempts does not count.
 */
async function catchUpRate({ folder, rounds, seconds, say }: Bench): Promise<readonly Figure[]> {
  buildBinaryLoad();
  const source = await startCairn(path.join(folder, 'source'));
  const link = await FarLink.open(source.clientPort);
  const standby = await startMirror(path.join(folder, 'standby'), link.address, '--standby=bench');
  const writeRates: number[] = [];
  const run = async (duration: number): Promise<number> => {
    link.cut();
    const { requests, perSecond } = await PIPELINED_PUTS.run(source, duration);
    writeRates.push(perSecond);
    link.heal();
    await catchUp(source, [standby], 'last');
    return requests / ((performance.now() - link.reconnectedMs) / 1000);
  };
  const contestant = { name: 'changes a second after a cut', run };
  const [rates = []] = await interleave(rounds, Math.min(seconds, MAX_ROUND_SECONDS), [contestant], say);
  link.close();
  await stopNodes(source, standby);
  return [
    ratioFigure(
      'standby-catch-up',
      `a standby catches up, against ${PIPELINED_PUTS.title}`,
      { reach: 1, aim: 2, better: 'higher' },
      { name: 'stored', unit: 'keys/s', rounds: rates },
      { name: 'written', unit: 'keys/s', rounds: writeRates.slice(-rounds) },
    ),
  ];
}

async function putRates(bench: Bench): Promise<readonly Figure[]> {
  buildBinaryLoad();
  const at = (name: string): string => path.join(bench.folder, name);
  const [plain, source] = await Promise.all([startCairn(at('plain')), startCairn(at('source'))]);
  const standby = await startMirror(at('standby'), endpointOf(source), '--standby=bench');
  const figures: Figure[] = [];
  for (const load of [HTTP_PUTS, PIPELINED_PUTS]) {
    const bar = { reach: 0.75, aim: 0.8, better: 'higher' } as const;
    const drain = (): Promise<void> => catchUp(source, [standby], 'last');
    figures.push(
      ...(await putCost(bench, { name: 'standby', title: 'with a standby', bar, load, plain, source, drain })),
    );
  }
  await stopNodes(plain, source, standby);
  return figures;
}

export const standbyRows: readonly Row[] = [
  { name: 'mirror-standby-catch-up', title: 'how fast a standby catches up', run: catchUpRate },
  { name: 'mirror-standby-put', title: 'what a standby costs its source', run: putRates },
];
