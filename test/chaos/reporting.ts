import { availableParallelism, loadavg } from 'node:os';
import { ChaosViolation } from './violation.ts';

export type Say = (text: string) => void;

/** Prints each line behind the seconds since this call. */
export function withSeconds(out: Say): Say {
  const startedMs = performance.now();
  return (line) => out(`${((performance.now() - startedMs) / 1000).toFixed(0).padStart(5)} s  ${line}\n`);
}

/** Says how busy the machine is, which decides how much the times of a run mean. */
export function loadAverage(): string {
  const [load1, load5] = loadavg().map((average) => average.toFixed(1));
  return `load average of the last 1 and 5 minutes: ${load1} and ${load5}, on ${availableParallelism()} cores`;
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
