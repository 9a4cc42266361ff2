// Draws the chart of the README: one bar for each call, as a multiple of the other store's rate.
import type { Figure } from './row.ts';
import { median, spread } from './statistics.ts';
import { roundedText } from './report.ts';

const YCSB_LABELS = {
  a: 'YCSB A: 50 % updates',
  b: 'YCSB B: 5 % updates',
  c: 'YCSB C: only reads',
  e: 'YCSB E: short ranges',
};

/** By the title of a panel: the names of its figures, with their labels. */
const PANELS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'Small store (100,000 keys, 10 MB), against etcd 3.4': {
    'three-nodes-http-get': 'linearizable GET, 3 nodes',
    'three-nodes-http-put': 'durable PUT, 3 nodes',
    'three-nodes-single-put': 'PUT of a single client, 3 nodes',
    'transactions-3-2': 'transaction over 2 partitions, 3 nodes',
    'transactions-3-5': 'transaction over 5 partitions, 3 nodes',
    'range-http-tables': 'range of 100 items, 1 node',
    'range-http-versions': 'the same, each key written 4 times',
    batch: 'batch of 100 puts, 1 node',
  },
  'Large store (3 million keys, 1.5 GB, 1 node), against etcd 3.4': {
    'large-get-etcd': 'GET of a random key',
    'large-range-etcd': 'range of 100 items',
    'large-load-etcd': 'loading in batches of 100',
    ...ycsbLabels('etcd'),
  },
  'The same large store, against MongoDB': ycsbLabels('mongodb'),
};

export const CHART_FIGURES = Object.values(PANELS).flatMap((labels) => Object.keys(labels));

function ycsbLabels(peer: string): Record<string, string> {
  return Object.fromEntries(Object.entries(YCSB_LABELS).map(([name, label]) => [`large-ycsb-${name}-${peer}`, label]));
}

const WIDTH = 820;
const LEFT = 270;
const BARS_WIDTH = 380;
const TOP = 36;
const TITLE_HEIGHT = 34;
const ROW_HEIGHT = 24;
const BAR_HEIGHT = 18;
export const [BLUE, ORANGE, INK] = ['#3d6b8f', '#c2662d', '#1f2328'];

/** An SVG image; null if no figure belongs into it. */
export function chart(all: readonly Figure[]): string | null {
  const figuresOf = (labels: object): Figure[] =>
    Object.keys(labels).flatMap((name) => all.filter((figure) => figure.name === name));
  const figures = Object.values(PANELS).flatMap(figuresOf);
  if (figures.length === 0) return null;
  const longest = Math.max(1, ...figures.map((figure) => Math.max(figure.value, spread(figure).highest)));
  const x = (ratio: number): number => Math.round(LEFT + (ratio / longest) * BARS_WIDTH);
  const panels: string[] = [];
  let bottom = TOP;
  for (const [title, labels] of Object.entries(PANELS)) {
    const shown = figuresOf(labels);
    if (shown.length === 0) continue;
    const top = bottom + TITLE_HEIGHT;
    bottom = top + shown.length * ROW_HEIGHT;
    panels.push(
      `<text x="16" y="${top - 12}" font-weight="bold">${title}</text>`,
      ...shown.flatMap((figure, i) => barOf(figure, labels[figure.name]!, top + i * ROW_HEIGHT, x)),
      `<path d="M${x(1)} ${top - 4}V${bottom - 2}" stroke="${INK}" stroke-dasharray="3 3"/>`,
    );
  }
  const height = bottom + 34;
  return svgImage(height, "Cairn's rate as a multiple of the other store's (dashed line), on the same machine", [
    ...panels,
    `<text x="16" y="${height - 14}" font-size="12">A bar is the median of the rounds. Its line goes from the worst round to the best.</text>`,
  ]);
}

/** The frame that all charts have in common. */
export function svgImage(height: number, title: string, elements: readonly string[]): string {
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" font-family="sans-serif" font-size="13" fill="${INK}">`,
    `<rect width="${WIDTH}" height="${height}" rx="6" fill="#fff"/>`,
    `<text x="16" y="26" font-size="15" font-weight="bold">${title}</text>`,
    ...elements,
    '</svg>\n',
  ].join('\n');
}

function barOf(figure: Figure, label: string, top: number, x: (ratio: number) => number): string[] {
  const { value, ours } = figure;
  const { lowest, highest } = spread(figure);
  const [middle, baseline] = [top + BAR_HEIGHT / 2, top + BAR_HEIGHT - 5];
  const rate = `${roundedText(median(ours.rounds))} ${ours.unit}`;
  return [
    `<text x="${LEFT - 10}" y="${baseline}" text-anchor="end">${label}</text>`,
    `<rect x="${LEFT}" y="${top}" width="${x(value) - LEFT}" height="${BAR_HEIGHT}" fill="${value < 1 ? ORANGE : BLUE}"/>`,
    `<path d="M${x(lowest)} ${middle}H${x(highest)}" stroke="${INK}" stroke-width="2"/>`,
    `<text x="${LEFT + BARS_WIDTH + 52}" y="${baseline}" text-anchor="end" font-weight="bold">${roundedText(value)} x</text>`,
    `<text x="${WIDTH - 16}" y="${baseline}" text-anchor="end">${rate}</text>`,
  ];
}
