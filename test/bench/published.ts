import { fillBlocks } from '../../bench/page/blocks.ts';
import { json, type SavedRun } from '../../bench/runner/report.ts';
import type { Figure } from '../../bench/runner/row.ts';

export const SAVED_RUN = JSON.parse(json([], { quick: false, seconds: 3, keys: undefined })) as SavedRun;

export function block(name: string): string {
  return `<!-- figures: ${name} -->\nstale\n<!-- end -->`;
}

/** The page after a run with these figures has been published. */
export function published(page: string, figures: readonly Figure[], run = SAVED_RUN): string {
  const measured = new Map(figures.map((figure) => [figure.name, { figure, run }]));
  return fillBlocks(page, (name) => measured.get(name));
}
