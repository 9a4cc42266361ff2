import type { NodeAnswers } from '../../../base/cluster-json.js';
import { requireRoute, type ManagementPort } from '../../connect/call-management.js';
import { printable, warn, type Terminal } from '../../terminal/output.js';

export function requireRelease<T>({ management }: ManagementPort, command: string, response: Promise<T>): Promise<T> {
  return requireRoute(
    response,
    `${management}: this node runs an earlier release; \`cairn ${command}\` needs 0.8.0 or later`,
  );
}

export function unreachableLines({ unreachable }: Pick<NodeAnswers<never>, 'unreachable'>): string[] {
  return unreachable.map(({ id, reason }) => printable(`node ${id} is missing from this report: ${reason}`));
}

export function warnOfUnreachable(terminal: Terminal, answers: Pick<NodeAnswers<never>, 'unreachable'>): void {
  for (const line of unreachableLines(answers)) warn(terminal, line);
}
