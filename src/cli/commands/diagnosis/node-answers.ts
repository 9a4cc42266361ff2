import type { NodeAnswers } from '../../../base/cluster-json.ts';
import { printable, warn, type Terminal } from '../../terminal/output.ts';

export function unreachableLines({ unreachable }: Pick<NodeAnswers<never>, 'unreachable'>): string[] {
  return unreachable.map(({ id, reason }) => printable(`node ${id} is missing from this report: ${reason}`));
}

export function warnOfUnreachable(terminal: Terminal, answers: Pick<NodeAnswers<never>, 'unreachable'>): void {
  for (const line of unreachableLines(answers)) warn(terminal, line);
}
