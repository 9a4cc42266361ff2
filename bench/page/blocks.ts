// Fills the generated blocks of docs/benchmarks.md and the README. A block starts with `<!-- figures: NAME -->` and
// ends with `<!-- end -->`. The text between the blocks is not generated.
import { numberText, seriesText, type SavedRun } from '../runner/report.ts';
import type { Figure } from '../runner/row.ts';
import { median, spread } from '../runner/statistics.ts';
import { EVERYDAY_CALLS, EVERYDAY_STORES, everydayFigureName } from '../server/everyday-calls.ts';
import { SIZED_CALLS, SIZED_STORES, sizedFigureName, VALUE_KILOBYTES, type SizedStore } from '../server/value-sizes.ts';
import { captionOf } from './caption.ts';
import { comparisonLines } from './comparisons.ts';
import { HTTP_SERVERS, TABLES, type PageTable } from './contents.ts';
import { growthLines } from './growth-table.ts';
import { markdownTable, NOT_MEASURED, ratioText, type Find } from './markdown.ts';
import { beyondCacheLines, burstLines, computedRateLines, lastingLoadLines, resultLines } from './target-tables.ts';

const BLOCK = /(<!-- figures: (\S+) -->\n)(.*?)(<!-- end -->)/gs;
/** The first cell of a table's row, or the text before the colon of a list item. */
const LINE_LABEL = /^(?:\|.*?\||- .*?:)/;
/** These blocks are sentences about the table before them, and need no caption of their own. */
const REMARKS = ['generator', 'tenths'];

/** A figure, and the run that has measured the figure. */
export interface Measured {
  readonly figure: Figure;
  readonly run: SavedRun;
}

/** A line stays as it is if one of its figures is missing. */
export function fillBlocks(page: string, findMeasured: (name: string) => Measured | undefined): string {
  return page.replace(BLOCK, (block, start: string, name: string, body: string, end: string) => {
    const runs = new Set<SavedRun>();
    const linesWithout = (omitted: SavedRun | null): string[] =>
      linesOf(name, (figureName) => {
        const measured = findMeasured(figureName);
        if (measured === undefined || measured.run === omitted) return undefined;
        runs.add(measured.run);
        return measured.figure;
      });
    const [oldLines, newLines] = [body.trimEnd().split('\n'), linesWithout(null)];
    const lines = newLines.map((line, i) => measuredLine(line, oldLines[i] ?? ''));
    // A run is shown if one of the new lines on the page would differ without that run.
    const shownRuns = [...runs].filter((run) => {
      const others = linesWithout(run);
      return newLines.some((line, i) => line === lines[i] && line !== others[i]);
    });
    if (shownRuns.length === 0) return block;
    const keepsOldLines = lines.some((line, i) => line !== newLines[i]);
    if (!REMARKS.includes(name)) lines.push('', captionOf(shownRuns, keepsOldLines ? oldLines.at(-1) : undefined));
    return `${start}${lines.join('\n')}\n${end}`;
  });
}

/** Keeps the published line if the new line lacks a figure, and both lines have the same label. */
function measuredLine(line: string, oldLine: string): string {
  const label = LINE_LABEL.exec(line)?.[0];
  return line.includes(NOT_MEASURED) && label !== undefined && oldLine.startsWith(label) ? oldLine : line;
}

function linesOf(block: string, find: Find): string[] {
  if (block === 'http-servers') return httpServerLines(find);
  if (block === 'generator') return generatorLines(find);
  if (block === 'growing-cluster') return growthLines(find);
  if (block === 'results') return [...resultLines(find), ...comparisonLines(find)];
  if (block === 'bursts') return burstLines(find);
  if (block === 'beyond-cache') return beyondCacheLines(find);
  if (block === 'lasting-load') return lastingLoadLines(find);
  if (block === 'computed-rates') return computedRateLines(find);
  if (block === 'everyday-calls') return everydayLines(find);
  if (block === 'value-sizes') return valueSizeLines(find);
  if (block === 'tenths') return tenthsLines(find);
  const table = TABLES[block];
  if (table === undefined) throw new Error(`expected a block of bench/page/contents.ts, found "${block}"`);
  // The head of this table names the version of etcd that was measured.
  if (block === 'failover') return tableLines({ ...table, peers: [find('failover-kill')?.against ?? 'etcd'] }, find);
  return tableLines(table, find);
}

function generatorLines(find: Find): string[] {
  const [etcd, mongo] = [find('large-ycsb-c-etcd'), find('large-ycsb-c-mongodb')];
  const costs = [(etcd ?? mongo)?.ours, etcd?.reference, mongo?.reference].flatMap((series) => {
    if (series?.generatorCores === undefined) return [];
    const cores = median(series.generatorCores);
    const microseconds = Math.round((cores * 1e6) / median(series.rounds));
    return `${Math.round(cores * 100)} % (${microseconds} µs) with ${series.name}`;
  });
  return [
    "The generator's share of one core in YCSB C, and its CPU time per request:",
    `${costs.join(', ') || NOT_MEASURED}.`,
  ];
}

function everydayLines(find: Find): string[] {
  const head = ['CPU time of all nodes', ...Object.values(EVERYDAY_STORES)];
  const body = EVERYDAY_CALLS.map(({ name, title, redis }) => {
    const stores = Object.keys(EVERYDAY_STORES).filter((store) => store !== 'redis' || redis !== undefined);
    const figures = stores.map((store) => find(everydayFigureName(name, store)));
    return [title, ...figures.map((figure) => (figure === undefined ? NOT_MEASURED : seriesText(figure.ours)))];
  });
  return markdownTable(head, body);
}

function valueSizeLines(find: Find): string[] {
  const head = ['CPU time of all nodes', ...Object.values(SIZED_STORES)];
  const columns = Object.keys(SIZED_STORES) as SizedStore[];
  const body = Object.entries(SIZED_CALLS).flatMap(([call, title]) =>
    VALUE_KILOBYTES.map((kilobytes) => {
      const cells = columns.map((column) => {
        if (column === 'redis' && call === 'patch') return '';
        const figure = find(sizedFigureName(call, kilobytes, column));
        return figure === undefined ? NOT_MEASURED : seriesText(figure.ours);
      });
      return [`${title}, ${kilobytes} KB`, ...cells];
    }),
  );
  return markdownTable(head, body);
}

function tenthsLines(find: Find): string[] {
  const rates = Array.from({ length: 10 }, (_, i) => find(`capacity-tenth-${i + 1}`)?.value);
  const texts = rates.map((rate) => (rate === undefined ? NOT_MEASURED : numberText(rate)));
  return ['Keys loaded per second, from the first tenth to the last:', `${texts.join('; ')}.`];
}

/** The heads of the columns name the Node.js and the server that were measured. */
function httpServerLines(find: Find): string[] {
  const first = HTTP_SERVERS.map(([, name]) => find(name)).find((figure) => figure !== undefined);
  if (first === undefined) return [];
  return tableLines({ heading: 'one node', ours: first.ours.name, peers: [first.against], lines: HTTP_SERVERS }, find);
}

function tableLines(table: PageTable, find: Find): string[] {
  const body = table.lines.map(([label, ...names]) => {
    const figures = names.map(find);
    const first = figures.find((figure) => figure !== undefined);
    if (first === undefined) return [label ?? `\`${names[0]}\``, NOT_MEASURED];
    return [label ?? first.title, ...cellsOf(table, first, figures)];
  });
  return markdownTable([table.heading, ...columnsOf(table)], body);
}

function columnsOf({ ours = 'Cairn', peers, omits }: PageTable): string[] {
  if (peers.length === 0) return [ours, 'note'];
  const multiples = peers.map((peer) => `as a multiple of ${peer}`);
  if (omits === 'values') return multiples;
  if (omits === 'references') return [ours, ...multiples];
  if (omits === 'ratios') return [ours, ...peers];
  return [ours, ...peers.flatMap((peer) => [peer, 'ratio'])];
}

function cellsOf({ peers, omits }: PageTable, first: Figure, figures: readonly (Figure | undefined)[]): string[] {
  const ours = seriesText(first.ours);
  if (peers.length === 0) return [ours, first.against];
  const comparisons = figures.map(comparisonCells);
  const ratios = comparisons.map(([, ratio]) => ratio);
  if (omits === 'values') return ratios;
  if (omits === 'references') return [ours, ...ratios];
  if (omits === 'ratios') return [ours, ...comparisons.map(([reference]) => reference)];
  return [ours, ...comparisons.flat()];
}

function comparisonCells(figure: Figure | undefined): [reference: string, ratio: string] {
  if (figure === undefined) return [NOT_MEASURED, ''];
  if (figure.reference === null) return ['', ''];
  const { lowest, highest } = spread(figure);
  const better = figure.bar?.better ?? (['ms', 'µs'].includes(figure.ours.unit) ? 'lower' : 'higher');
  const range = figure.ours.rounds.length > 1 ? ` (${numberText(lowest)} to ${numberText(highest)})` : '';
  return [seriesText(figure.reference), `${ratioText(figure.value, better)}${range}`];
}
