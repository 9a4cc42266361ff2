import fs from 'node:fs';
import path from 'node:path';
import { chart } from '../runner/chart.js';
import { root } from '../runner/child.js';
import type { SavedRun } from '../runner/report.js';
import type { Figure } from '../runner/row.js';
import { targetsByRuntime } from '../server/targets/report.js';
import { fillBlocks } from './blocks.js';
import { HTTP_SERVERS } from './contents.js';
import { growthChart } from './growth-chart.js';

const PAGE = path.join(root, 'docs/benchmarks.md');
const README = path.join(root, 'README.md');
const CHART = path.join(root, 'docs/images/speed.svg');
const GROWTH_CHART = path.join(root, 'docs/images/growth.svg');
/** A run with one of these figures can be published without the rest of the page. */
const OWN_TABLES = [
  'capacity-load',
  'secure-nodes-read',
  'cluster-cost-get',
  'everyday-get-one',
  ...HTTP_SERVERS.map(([, name]) => name),
];

/**
 * Writes the tables of the page, the README's figures and the charts from the files of `--json`, and returns warnings.
 * The first file describes the machine. If several files have a figure, the last file wins.
 * The targets are shown once for each Node.js and HTTP server among the files.
 * A run of `--targets` or of a row with a table of its own, such as `capacity`, changes only its own tables.
 */
export function publish(files: readonly string[]): string[] {
  const runs = files.map(readRun);
  const all = runs.flatMap(({ rows }) => rows.flatMap((row) => row.figures));
  const figures = new Map(all.map((figure) => [figure.name, figure]));
  const warnings = new Set<string>();
  if (runs.some(({ quick, keys }) => quick || keys !== undefined)) {
    warnings.add('a run has used --quick or --keys, so the sizes that the page states are wrong');
  }
  if (runs.some(({ partitions }) => partitions !== undefined)) {
    warnings.add('a run has used --partitions, but the page states figures of the default count');
  }
  const find = (name: string): Figure | undefined => figures.get(name);
  const image = chart([...figures.values()]);
  const growthImage = growthChart(find);
  for (const { name, flaw } of figures.values())
    if (flaw !== undefined) warnings.add(`${name} does not count: ${flaw}`);
  const targets = targetsByRuntime(runs);
  if (targets.size === 1)
    warnings.add('the targets show only one Node.js; add a file of --targets from another version');
  const hasOwnTable = OWN_TABLES.some((name) => figures.has(name));
  if ((image ?? growthImage) === null && targets.size === 0 && !hasOwnTable) {
    throw new Error(
      'expected the figures of a run with --page, --targets or --only capacity,cluster-cost,everyday-calls,growing-cluster,node-http-get,secure-nodes, found none',
    );
  }
  const pageRun = image === null ? null : runs[0]!;
  const findOrWarn = (name: string): Figure | undefined => {
    if (pageRun !== null && !figures.has(name)) warnings.add(`no run has the figure ${name}`);
    return find(name);
  };
  const page = fillBlocks(fs.readFileSync(PAGE, 'utf8'), pageRun, findOrWarn, targets);
  const readme = fillBlocks(fs.readFileSync(README, 'utf8'), pageRun, find, targets);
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
