import { ChaosViolation } from './violation.js';

export type Say = (text: string) => void;

/** Prints each line behind the seconds since this call. */
export function withSeconds(out: Say): Say {
  const startedMs = performance.now();
  return (line) => out(`${((performance.now() - startedMs) / 1000).toFixed(0).padStart(5)} s  ${line}\n`);
}

/** The end of the output of a failed run. `flags` run it again. */
export function brokenReport(error: unknown, directory: string, flags: string): string {
  const known = error instanceof ChaosViolation;
  return [
    `\nBROKEN: ${known ? error.message : String((error as Error).stack)}`,
    ...(known && error.historyFile !== null ? [`history: ${error.historyFile}`] : []),
    `logs and data: ${directory}`,
    `again: npm run chaos -- ${flags}\n`,
  ].join('\n');
}
