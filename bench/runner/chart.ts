// Draws the chart of the README: one bar for each call, as a multiple of etcd's rate.
import type { Figure } from './row.js';
import { median, spread } from './statistics.js';
import { numberText } from './report.js';

/** The figures of the chart, by name, with their labels. */
const LABELS: Readonly<Record<string, string>> = {
  'three-nodes-http-get': 'linearizable GET, 3 nodes',
  'three-nodes-http-put': 'durable PUT, 3 nodes',
  'three-nodes-single-put': 'PUT of a single client, 3 nodes',
  'transactions-3-1': 'transaction in 1 partition, 3 nodes',
  'transactions-3-2': 'transaction over 2 partitions, 3 nodes',
  'transactions-3-hot-last': 'the same with a shared key, 3 nodes',
  'transactions-3-5': 'transaction over 5 partitions, 3 nodes',
  'range-http-tables': 'range of 100 items, 1 node',
  'range-http-versions': 'the same, each key written 4 times',
  batch: 'batch of 100 puts, 1 node',
};

const WIDTH = 820;
const LEFT = 270;
const BARS_WIDTH = 380;
const TOP = 60;
const ROW_HEIGHT = 28;
const BAR_HEIGHT = 18;
const [AHEAD, BEHIND, INK] = ['#3d6b8f', '#c2662d', '#1f2328'];

/** An SVG image; null if no figure belongs into it. */
export function chart(all: readonly Figure[]): string | null {
  const figures = Object.keys(LABELS).flatMap((name) => all.filter((figure) => figure.name === name));
  if (figures.length === 0) return null;
  const longest = Math.max(1, ...figures.map((figure) => Math.max(figure.value, spread(figure).highest)));
  const x = (ratio: number): number => Math.round(LEFT + (ratio / longest) * BARS_WIDTH);
  const bottom = TOP + figures.length * ROW_HEIGHT;
  const height = bottom + 34;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" font-family="sans-serif" font-size="13" fill="${INK}">`,
    `<rect width="${WIDTH}" height="${height}" rx="6" fill="#fff"/>`,
    `<text x="16" y="26" font-size="15" font-weight="bold">Cairn's rate as a multiple of etcd's, on the same machine</text>`,
    ...figures.flatMap((figure, i) => barOf(figure, TOP + i * ROW_HEIGHT, x)),
    `<path d="M${x(1)} ${TOP - 6}V${bottom - 4}" stroke="${INK}" stroke-dasharray="3 3"/>`,
    `<text x="${x(1)}" y="${TOP - 11}" text-anchor="middle">etcd</text>`,
    `<text x="16" y="${height - 14}" font-size="12">A bar is the median of the rounds. Its line goes from the worst round to the best.</text>`,
    '</svg>\n',
  ].join('\n');
}

function barOf(figure: Figure, top: number, x: (ratio: number) => number): string[] {
  const { name, value, ours } = figure;
  const { lowest, highest } = spread(figure);
  const [middle, baseline] = [top + BAR_HEIGHT / 2, top + BAR_HEIGHT - 5];
  const rate = `${numberText(median(ours.rounds))} ${ours.unit}`;
  return [
    `<text x="${LEFT - 10}" y="${baseline}" text-anchor="end">${LABELS[name]}</text>`,
    `<rect x="${LEFT}" y="${top}" width="${x(value) - LEFT}" height="${BAR_HEIGHT}" fill="${value < 1 ? BEHIND : AHEAD}"/>`,
    `<path d="M${x(lowest)} ${middle}H${x(highest)}" stroke="${INK}" stroke-width="2"/>`,
    `<text x="${LEFT + BARS_WIDTH + 52}" y="${baseline}" text-anchor="end" font-weight="bold">${value.toFixed(1)} x</text>`,
    `<text x="${WIDTH - 16}" y="${baseline}" text-anchor="end">${rate}</text>`,
  ];
}
