// Fills the generated blocks of docs/benchmarks.md and the README. A block starts with `<!-- figures: NAME -->` and
// ends with `<!-- end -->`. The text between the blocks is written by hand.
import { numberText, ratioText, seriesText, type SavedRun } from '../runner/report.js';
import type { Figure } from '../runner/row.js';
import { median, spread } from '../runner/statistics.js';
import { EVERYDAY_CALLS, EVERYDAY_STORES, everydayFigureName } from '../server/everyday-calls.js';
import {
  secureNodesLines,
  targetsByRuntime,
  targetsPageLines,
  targetsReadmeLines,
  type TargetsByRuntime,
} from '../server/targets/report.js';
import { SIZED_CALLS, SIZED_STORES, sizedFigureName, VALUE_KILOBYTES, type SizedStore } from '../server/value-sizes.js';
import { HEADLINES, HTTP_SERVERS, TABLES, type PageTable } from './contents.js';
import { growthLines } from './growth-table.js';

const BLOCK = /(<!-- figures: (\S+) -->\n)(.*?)(<!-- end -->)/gs;
/** The first cell of a table's row, or the text before the colon of a list item. */
const LINE_LABEL = /^(?:\|.*?\||- .*?:)/;
const NOT_MEASURED = 'not measured';

type Find = (name: string) => Figure | undefined;

/** `run` describes the machine, unless it is null. A line stays as it is if one of its figures is missing. */
export function fillBlocks(
  page: string,
  run: SavedRun | null,
  find: Find,
  targets: TargetsByRuntime = new Map(),
): string {
  const newLines = (block: string): string[] => {
    if (block === 'machine') return run === null ? [] : machineLines(run);
    if (block === 'target-rates') return targetsReadmeLines(targets);
    if (block === 'targets') return targetsPageLines(targets);
    const found: boolean[] = [];
    const lines = linesOf(block, (name) => {
      const figure = find(name);
      found.push(figure !== undefined);
      return figure;
    });
    return found.includes(true) ? lines : [];
  };
  return page.replace(BLOCK, (block, start: string, name: string, body: string, end: string) => {
    const oldLines = body.split('\n');
    const lines = newLines(name).map((line, i) => measuredLine(line, oldLines[i] ?? ''));
    return lines.length === 0 ? block : `${start}${lines.join('\n')}\n${end}`;
  });
}

/** Keeps the published line if the new line lacks a figure, and both lines have the same label. */
function measuredLine(line: string, oldLine: string): string {
  const label = LINE_LABEL.exec(line)?.[0];
  return line.includes(NOT_MEASURED) && label !== undefined && oldLine.startsWith(label) ? oldLine : line;
}

function linesOf(block: string, find: Find): string[] {
  if (block === 'headlines') return headlines(find);
  const nodeVersion = /^http-servers-(\d+)$/.exec(block)?.[1];
  if (nodeVersion !== undefined) return httpServerLines((name) => find(`${name}-${nodeVersion}`));
  if (block === 'generator') return generatorLines(find);
  if (block === 'growing-cluster') return growthLines(find);
  if (block === 'secure-nodes') return secureNodesLines(find);
  if (block === 'everyday-calls') return everydayLines(find);
  if (block === 'value-sizes') return valueSizeLines(find);
  if (block === 'tenths') return tenthsLines(find);
  const table = TABLES[block];
  if (table === undefined) throw new Error(`expected a block of bench/page/contents.ts, found "${block}"`);
  return tableLines(table, find);
}

function headlines(find: Find): string[] {
  return HEADLINES.map(([label, name, peer]) => {
    const figure = find(name);
    if (figure === undefined || figure.reference === null) return `- ${label}: ${NOT_MEASURED}`;
    return `- ${label}: **${seriesText(figure.ours)}**, ${numberText(figure.value)} times the rate of ${peer}`;
  });
}

/** The row `targets`, which is part of `--page`, records the HTTP server that the nodes of a run choose. */
function runtimeText(run: SavedRun): string {
  const [runtime = `Node.js ${run.machine.node.slice(1)}`] = targetsByRuntime([run]).keys();
  return runtime;
}

function machineLines(run: SavedRun): string[] {
  const { cpus, cpu, platform, memoryGigabytes } = run.machine;
  return [
    `The machine has ${cpus} cores (${cpu ?? platform}) and ${memoryGigabytes} GiB of memory.`,
    `Unless stated otherwise, Cairn runs on ${runtimeText(run)}, and a round lasts ${run.seconds} s.`,
  ];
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
  const alignments = head.map((_, column) => (column === 0 ? '---' : '---:'));
  return [head, alignments, ...body].map((cells) => `| ${head.map((_, column) => cells[column] ?? '').join(' | ')} |`);
}

function valueSizeLines(find: Find): string[] {
  const head = ['call', ...Object.values(SIZED_STORES), 'full garbage collections'];
  const columns = [...(Object.keys(SIZED_STORES) as SizedStore[]), 'collections' as const];
  const body = Object.entries(SIZED_CALLS).flatMap(([call, title]) =>
    VALUE_KILOBYTES.map((kilobytes) => {
      const cells = columns.map((column) => {
        if (column === 'redis' && call === 'patch') return '';
        const figure = find(sizedFigureName(call, kilobytes, column));
        if (figure === undefined) return NOT_MEASURED;
        const text = seriesText(figure.ours).trim();
        return column === 'collections' ? String(Number(text)) : text;
      });
      return [`${title}, ${kilobytes} KB`, ...cells];
    }),
  );
  const alignments = head.map((_, column) => (column === 0 ? '---' : '---:'));
  return [head, alignments, ...body].map((cells) => `| ${cells.join(' | ')} |`);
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

function tableLines({ heading, ours = 'Cairn', peers, lines }: PageTable, find: Find): string[] {
  const head = [heading, ours, ...(peers.length === 0 ? ['note'] : peers.flatMap((peer) => [peer, 'ratio']))];
  const alignments = head.map((cell, column) => (column === 0 || cell === 'note' ? '---' : '---:'));
  const body = lines.map(([label, ...names]) => {
    const figures = names.map(find);
    const first = figures.find((figure) => figure !== undefined);
    if (first === undefined) return [label ?? `\`${names[0]}\``, NOT_MEASURED];
    const details = peers.length === 0 ? [first.against] : figures.flatMap(comparisonCells);
    return [label ?? first.title, seriesText(first.ours), ...details];
  });
  return [head, alignments, ...body].map((cells) => `| ${head.map((_, column) => cells[column] ?? '').join(' | ')} |`);
}

/** The ratio of a cost is inverted, so that more is better everywhere. */
function comparisonCells(figure: Figure | undefined): string[] {
  if (figure === undefined) return [NOT_MEASURED, ''];
  if (figure.reference === null) return ['', ''];
  const { lowest, highest } = spread(figure);
  const isCost = figure.bar?.better === 'lower' || ['ms', 'µs'].includes(figure.ours.unit);
  const [ratio, worst, best] = isCost ? [1 / figure.value, 1 / highest, 1 / lowest] : [figure.value, lowest, highest];
  const range = figure.ours.rounds.length > 1 ? ` (${numberText(worst)} to ${numberText(best)})` : '';
  return [seriesText(figure.reference), `${ratioText(ratio)}${range}`];
}
