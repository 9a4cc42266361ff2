// The block of the section "A growing cluster": its chart, its table, and why some figures do not count.
import { seriesText } from '../runner/report.ts';
import type { Figure } from '../runner/row.ts';
import { BASELINE, CONTROL, figureName, LARGER_CLUSTERS } from '../server/growing-cluster/figures.ts';
import { LOADS } from '../server/growing-cluster/loads.ts';
import { markdownTable, NOT_MEASURED, ratioText, type Find } from './markdown.ts';

export function growthLines(find: Find): string[] {
  const sides = [...LARGER_CLUSTERS, CONTROL];
  const head = ['request', BASELINE.title, ...LARGER_CLUSTERS.map(({ title }) => title), 'control'];
  const flaws = new Set<string>();
  const body = LOADS.map((load) => {
    const figures = sides.map((side) => find(figureName(load, side)));
    for (const figure of figures) if (figure?.flaw !== undefined) flaws.add(`- ${load.title}: ${figure.flaw}.`);
    const baseline = figures.find((figure) => figure !== undefined)?.reference ?? null;
    return [load.title, baseline === null ? NOT_MEASURED : seriesText(baseline), ...figures.map(ratioCell)];
  });
  return [
    '![Throughput of 3, 4, 5, 6 and 9 emulated nodes, with the control and linear scaling](images/growth.svg)',
    '',
    ...markdownTable(head, body),
    ...(flaws.size === 0 ? [] : ['', 'The ratios marked † do not count:', ...flaws]),
  ];
}

function ratioCell(figure: Figure | undefined): string {
  if (figure === undefined) return NOT_MEASURED;
  const text = ratioText(figure.value, 'higher');
  return figure.flaw === undefined ? text : `${text} †`;
}
