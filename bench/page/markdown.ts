// What all generated tables have in common.
import { numberText } from '../runner/report.ts';
import type { Bar, Figure } from '../runner/row.ts';

export const NOT_MEASURED = 'not measured';

export type Find = (name: string) => Figure | undefined;

/** A row may have fewer cells than the head. */
export function markdownTable(head: readonly string[], body: readonly (readonly string[])[]): string[] {
  const alignments = head.map((cell, column) => (column === 0 || cell === 'note' ? '---' : '---:'));
  return [head, alignments, ...body].map((cells) => `| ${head.map((_, column) => cells[column] ?? '').join(' | ')} |`);
}

/** A ratio is bold if it is still worse than 1 after rounding. */
export function ratioText(ratio: number, better: Bar['better']): string {
  const text = numberText(ratio);
  const isWorse = better === 'higher' ? ratio < 1 : ratio > 1;
  return isWorse && text !== numberText(1) ? `**${text}**` : text;
}
