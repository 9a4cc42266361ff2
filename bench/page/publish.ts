import fs from 'node:fs';
import path from 'node:path';
import { chart, CHART_FIGURES } from '../runner/chart.ts';
import { root } from '../runner/child.ts';
import type { SavedRun } from '../runner/report.ts';
import type { Figure } from '../runner/row.ts';
import { CONTROL, figureName, LARGER_CLUSTERS } from '../server/growing-cluster/figures.ts';
import { LOADS } from '../server/growing-cluster/loads.ts';
import { fillBlocks, type Measured } from './blocks.ts';
import { growthChart } from './growth-chart.ts';

const PAGE = path.join(root, 'docs/benchmarks.md');
const README = path.join(root, 'README.md');
const CHART = path.join(root, 'docs/images/speed.svg');
const GROWTH_CHART = path.join(root, 'docs/images/growth.svg');

/**
 * Writes the tables of the page, the README's figures and the charts from the files of `--json`, and returns warnings.
 * If several files have a figure, the last file wins. A run of single rows changes only their lines.
 */
export function publish(files: readonly string[]): string[] {
  const runs = files.map(readRun);
  const all = runs.flatMap((run) => run.rows.flatMap((row) => row.figures.map((figure) => ({ figure, run }))));
  const measured = new Map(all.map((each) => [each.figure.name, each]));
  const figures = new Map(all.map(({ figure }) => [figure.name, figure]));
  const warnings = new Set<string>();
  if (runs.some(({ quick, keys }) => quick || keys !== undefined)) {
    warnings.add('a run has used --quick or --keys, so the sizes that the page states are wrong');
  }
  if (runs.some(({ partitions }) => partitions !== undefined)) {
    warnings.add('a run has used --partitions, but the page states figures of the default count');
  }
  if (runs.some(({ release }) => release === undefined)) {
    warnings.add('a run of 0.8.0 or earlier changes no line that needs bursts of 2 KB or calls on secure nodes');
  }
  const find = (name: string): Figure | undefined => figures.get(name);
  const missing = CHART_FIGURES.filter((name) => !figures.has(name));
  const image = missing.length === 0 ? chart([...figures.values()]) : null;
  if (image === null && missing.length < CHART_FIGURES.length) {
    warnings.add(`speed.svg stays as it is, because no run has ${missing.join(', ')}`);
  }
  const sides = [...LARGER_CLUSTERS, CONTROL];
  const missingLoads = LOADS.filter((load) => sides.some((side) => !figures.has(figureName(load, side))));
  const growthImage = missingLoads.length === 0 ? growthChart(find) : null;
  if (growthImage === null && missingLoads.length < LOADS.length) {
    const names = missingLoads.map(({ name }) => name).join(', ');
    warnings.add(`growth.svg stays as it is, because the runs lack figures of ${names}`);
  }
  for (const { name, flaw } of figures.values())
    if (flaw !== undefined) warnings.add(`${name} does not count: ${flaw}`);
  const isWholePage = image !== null;
  const findOrWarn = (name: string): Measured | undefined => {
    if (isWholePage && !measured.has(name)) warnings.add(`no run has the figure ${name}`);
    return measured.get(name);
  };
  const oldPage = fs.readFileSync(PAGE, 'utf8');
  const page = fillBlocks(oldPage, findOrWarn);
  if (page === oldPage) warnings.add('the files change no figure of the page');
  const readme = fillBlocks(fs.readFileSync(README, 'utf8'), findOrWarn);
  fs.writeFileSync(PAGE, page);
  fs.writeFileSync(README, readme);
  if (image !== null) fs.writeFileSync(CHART, image);
  if (growthImage !== null) fs.writeFileSync(GROWTH_CHART, growthImage);
  return [...warnings];
}

function readRun(file: string): SavedRun {
  let run: SavedRun | null = null;
  try {
    run = JSON.parse(fs.readFileSync(file, 'utf8')) as SavedRun | null;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
  }
  if (run?.seconds === undefined) throw new Error(`${file}: expected a file that --json has written`);
  return run;
}
