// Draws throughput over the number of nodes, in one panel for each load.
import { BLUE, INK, ORANGE, svgImage } from '../runner/chart.ts';
import { numberText } from '../runner/report.ts';
import type { Figure } from '../runner/row.ts';
import { spread } from '../runner/statistics.ts';
import { BASELINE, CONTROL, figureName, LARGER_CLUSTERS } from '../server/growing-cluster/figures.ts';
import { LOADS } from '../server/growing-cluster/loads.ts';

const COLUMNS = 2;
const [PANEL_WIDTH, PANEL_HEIGHT, TOP, LEGEND_HEIGHT] = [400, 220, 44, 48];
const [PLOT_LEFT, PLOT_BOTTOM, NODE_WIDTH, RATIO_HEIGHT] = [56, 184, 50, 40];
/** Higher ratios are drawn at the top of the panel. */
const MAX_RATIO = 4;
const MAX_NODES = CONTROL.clusters * CONTROL.size;
const GRID = '#d8dee4';

interface Panel {
  readonly title: string;
  readonly points: readonly { readonly size: number; readonly figure: Figure }[];
  readonly control: Figure | undefined;
}

const x = (nodes: number): number => PLOT_LEFT + (nodes - BASELINE.size) * NODE_WIDTH;
const y = (ratio: number): number => Math.round(PLOT_BOTTOM - Math.min(ratio, MAX_RATIO) * RATIO_HEIGHT);

/** An SVG image; null if no figure belongs into it. */
export function growthChart(find: (name: string) => Figure | undefined): string | null {
  const panels = LOADS.map((load): Panel => {
    const points = LARGER_CLUSTERS.flatMap((side) => {
      const figure = find(figureName(load, side));
      return figure === undefined ? [] : [{ size: side.size, figure }];
    });
    return { title: load.title, points, control: find(figureName(load, CONTROL)) };
  }).filter(({ points, control }) => points.length > 0 || control !== undefined);
  if (panels.length === 0) return null;
  const height = TOP + Math.ceil(panels.length / COLUMNS) * PANEL_HEIGHT + LEGEND_HEIGHT;
  return svgImage(height, 'Throughput as a multiple of three nodes, emulated on one machine', [
    ...panels.flatMap((panel, i) => [
      `<g transform="translate(${(i % COLUMNS) * PANEL_WIDTH} ${TOP + Math.floor(i / COLUMNS) * PANEL_HEIGHT})">`,
      ...axes(),
      ...plot(panel),
      '</g>',
    ]),
    `<text x="16" y="${height - 32}" font-size="12">The dashed line is linear scaling. The orange square is the control: three separate clusters of three nodes.</text>`,
    `<text x="16" y="${height - 14}" font-size="12">A point is the median. Its line goes from the worst round to the best. A hollow point does not count.</text>`,
  ]);
}

function axes(): string[] {
  return [
    ...[0, 1, 2, 3].flatMap((ratio) => [
      `<path d="M${PLOT_LEFT} ${y(ratio)}H${x(MAX_NODES)}" stroke="${GRID}"/>`,
      `<text x="${PLOT_LEFT - 10}" y="${y(ratio) + 4}" text-anchor="end">${ratio} x</text>`,
    ]),
    ...[BASELINE, ...LARGER_CLUSTERS].map(
      ({ size, title }) =>
        `<text x="${x(size)}" y="${PLOT_BOTTOM + 18}" text-anchor="middle">${size === MAX_NODES ? title : size}</text>`,
    ),
    `<path d="M${PLOT_LEFT} ${y(1)}L${x(MAX_NODES)} ${y(CONTROL.clusters)}" stroke="${INK}" stroke-dasharray="3 3"/>`,
  ];
}

function plot({ title, points, control }: Panel): string[] {
  const line = points.map(({ size, figure }) => `L${x(size)} ${y(figure.value)}`).join('');
  return [
    `<text x="16" y="16" font-weight="bold">${title}</text>`,
    `<path d="M${PLOT_LEFT} ${y(1)}${line}" fill="none" stroke="${BLUE}" stroke-width="2"/>`,
    ...(control === undefined
      ? []
      : [
          `<rect x="${x(MAX_NODES) - 5}" y="${y(control.value) - 5}" width="10" height="10" ${paint(control, ORANGE)}/>`,
        ]),
    ...points.flatMap(({ size, figure }) => [
      `<path d="M${x(size)} ${y(spread(figure).lowest)}V${y(spread(figure).highest)}" stroke="${BLUE}"/>`,
      `<circle cx="${x(size)}" cy="${y(figure.value)}" r="4" ${paint(figure, BLUE)}/>`,
      `<text x="${x(size) + 6}" y="${y(figure.value) + 16}" font-size="12">${numberText(figure.value)}</text>`,
    ]),
  ];
}

function paint({ flaw }: Figure, colour: string): string {
  return `stroke="${colour}" fill="${flaw === undefined ? colour : '#fff'}"`;
}
