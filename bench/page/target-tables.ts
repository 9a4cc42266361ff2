// The tables that compare rates with the two targets. Every rate below its target is marked as missed.
import { numberText, roundedText } from '../runner/report.ts';
import type { Figure } from '../runner/row.ts';
import { spread, verdict } from '../runner/statistics.ts';
import { everydayFigureName } from '../server/everyday-calls.ts';
import { BEYOND_CACHE_PROTOCOLS, beyondCacheFigureName } from '../server/targets/beyond-cache.ts';
import {
  isGeneratorLimit,
  OPERATIONS,
  SIZE_NAMES,
  SIZES,
  targetFigureName,
  type Size,
} from '../server/targets/report.ts';
import { markdownTable, NOT_MEASURED, type Find } from './markdown.ts';

const SENDERS = { binary: 'TypeScript client', 'http-lean': 'HTTP', http: 'HTTP with autocannon' } as const;
const README_PROTOCOLS = ['binary', 'http-lean'] as const;

/** The README's "Speed" begins with the bursts. HTTP reads beyond the cache follow, as they are nearest to a target. */
export function resultLines(find: Find): string[] {
  const rates = (nameOf: (size: Size) => string): string[] =>
    SIZE_NAMES.map((size) => rateCell(find(nameOf(size)), true));
  const body = Object.keys(OPERATIONS).flatMap((operation) =>
    README_PROTOCOLS.map((protocol) => [
      `${operation}s, ${SENDERS[protocol]}`,
      ...rates((size) => targetFigureName(operation, protocol, size)),
    ]),
  );
  const [small, large] = rates((size) => beyondCacheFigureName('http-lean', size));
  return [
    ...markdownTable(['one node', 'values of 100 bytes', 'documents of 2 KB'], body),
    '',
    `- [HTTP reads beyond the cache](docs/benchmarks.md#reads-beyond-the-cache): ${small} with 100 bytes, ${large} with 2 KB`,
  ];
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

function rateCell(figure: Figure | undefined, isRounded = false): string {
  if (figure === undefined) return NOT_MEASURED;
  const isMissed = verdict(figure) === 'short';
  // Rounded up, a missed rate could equal its target.
  const text = isRounded ? roundedText(figure.value, isMissed ? 'floor' : 'halfExpand') : numberText(figure.value);
  const rate = `${text} /s`;
  const footnote = figure.load !== undefined && isGeneratorLimit(figure.load) ? ' †' : '';
  return `${isMissed ? `**${rate} (missed)**` : rate}${footnote}`;
}
