// The tables that compare rates with the two targets. Every rate below its target is marked as missed.
import { numberText } from '../runner/report.js';
import type { Figure } from '../runner/row.js';
import { spread, verdict } from '../runner/statistics.js';
import { everydayFigureName } from '../server/everyday-calls.js';
import { BEYOND_CACHE_PROTOCOLS, beyondCacheFigureName } from '../server/targets/beyond-cache.js';
import {
  isGeneratorLimit,
  OPERATIONS,
  SIZE_NAMES,
  SIZES,
  targetFigureName,
  type Size,
} from '../server/targets/report.js';
import { markdownTable, NOT_MEASURED, type Find } from './markdown.js';

const SENDERS = { binary: 'TypeScript client', 'http-lean': 'HTTP', http: 'HTTP with autocannon' } as const;

/** The table with which the README's "Speed" begins. */
export function resultLines(find: Find): string[] {
  const { write, read } = OPERATIONS;
  const row = (label: string, target: number, nameOf: (size: Size) => string): string[] => [
    label,
    `${numberText(target)} /s`,
    ...SIZE_NAMES.map((size) => rateCell(find(nameOf(size)))),
  ];
  return markdownTable(
    ['one node', 'target', 'values of 100 bytes', 'documents of 2 KB'],
    [
      row(`${write.title} in a burst`, write.target, (size) => targetFigureName('write', 'binary', size)),
      row(`${write.title} under lasting load`, write.target, (size) => `lasting-load-${size}`),
      row(`${read.title} in a burst`, read.target, (size) => targetFigureName('read', 'binary', size)),
      row(`${read.title} beyond the cache`, read.target, (size) => beyondCacheFigureName('binary', size)),
      row('HTTP writes in a burst', write.target, (size) => targetFigureName('write', 'http-lean', size)),
      row('HTTP reads in a burst', read.target, (size) => targetFigureName('read', 'http-lean', size)),
      row('HTTP reads beyond the cache', read.target, (size) => beyondCacheFigureName('http-lean', size)),
    ],
  );
}

export function burstLines(find: Find): string[] {
  const body = Object.keys(OPERATIONS).flatMap((operation) =>
    SIZES['100-bytes'].protocols.map((protocol) => {
      const sizes = SIZE_NAMES.filter((size) => SIZES[size].protocols.some((each) => each === protocol));
      const figures = sizes.map((size) => find(targetFigureName(operation, protocol, size)));
      return [`${operation}s, ${SENDERS[protocol]}`, ...figures.flatMap(burstCells)];
    }),
  );
  return markdownTable(['one node', ...SIZE_NAMES.flatMap((size) => [SIZES[size].title, 'p99'])], body);
}

export function beyondCacheLines(find: Find): string[] {
  const body = BEYOND_CACHE_PROTOCOLS.map((protocol) => [
    SENDERS[protocol],
    ...SIZE_NAMES.flatMap((size) => burstCells(find(beyondCacheFigureName(protocol, size)))),
  ]);
  return markdownTable(['reads on one node', ...SIZE_NAMES.flatMap((size) => [SIZES[size].title, 'p99'])], body);
}

function burstCells(figure: Figure | undefined): string[] {
  if (figure?.load === undefined) return [NOT_MEASURED, ''];
  return [rateCell(figure), `${numberText(figure.load.p99Ms)} ms`];
}

export function lastingLoadLines(find: Find): string[] {
  const body = SIZE_NAMES.map((size) => {
    const [label, rate, disk] = [SIZES[size].title, find(`lasting-load-${size}`), find(`lasting-load-${size}-disk`)];
    if (rate === undefined || disk === undefined) return [label, NOT_MEASURED];
    return [label, rateCell(rate), slowestRoundCell(rate), `${numberText(disk.value)} GB`];
  });
  return markdownTable(['puts on one node', 'median', 'slowest half minute', 'disk space'], body);
}

export function computedRateLines(find: Find): string[] {
  const body = Object.entries(OPERATIONS).map(([operation, { title }]) => {
    const figure = find(everydayFigureName(operation, 'rate'));
    return figure === undefined
      ? [title, NOT_MEASURED]
      : [title, `${numberText(1e6 / figure.value)} µs`, rateCell(figure), slowestRoundCell(figure)];
  });
  return markdownTable(
    ['three secure nodes', "the busiest node's part of a call", 'computed rate', 'worst round'],
    body,
  );
}

function slowestRoundCell(figure: Figure): string {
  return rateCell({ ...figure, value: spread(figure).lowest });
}

function rateCell(figure: Figure | undefined): string {
  if (figure === undefined) return NOT_MEASURED;
  const rate = `${numberText(figure.value)} /s`;
  const footnote = figure.load !== undefined && isGeneratorLimit(figure.load) ? ' †' : '';
  return `${verdict(figure) === 'short' ? `**${rate} (missed)**` : rate}${footnote}`;
}
