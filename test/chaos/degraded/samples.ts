import { AssertionError } from 'node:assert';
import type { NodePlace } from '../cluster.ts';
import { percentile, sleep } from '../system.ts';
import { CALL_NAMES, CALLS, type CallName } from './calls.ts';

/** Each kind of call starts five times a second. */
const INTERVAL_MS = 200 / CALL_NAMES.length;

export interface Sample {
  readonly call: CallName;
  readonly node: string;
  /** When the call started, from the start of the phase. */
  readonly startedMs: number;
  readonly tookMs: number;
  readonly error: unknown;
}

let nextSerial = 0;

/**
 * Starts calls at a fixed rate until `phase` ends, without waiting for their responses, so that stalls are counted.
 * Throws if a response was wrong.
 */
export async function sampleDuring(phase: Promise<unknown>, nodes: readonly NodePlace[]): Promise<Sample[]> {
  const phaseStartMs = performance.now();
  const ended = phase.then(() => true);
  const running: Promise<Sample>[] = [];
  do {
    const call = CALL_NAMES[running.length % CALL_NAMES.length]!;
    const round = Math.floor(running.length / CALL_NAMES.length);
    running.push(sample(call, nodes[round % nodes.length]!, phaseStartMs));
  } while (!(await Promise.race([ended, sleep(INTERVAL_MS).then(() => false)])));
  const samples = await Promise.all(running);
  for (const { error } of samples) if (error instanceof AssertionError) throw error;
  return samples;
}

async function sample(call: CallName, node: NodePlace, phaseStartMs: number): Promise<Sample> {
  const startMs = performance.now();
  const error = await CALLS[call](node, nextSerial++).then(
    () => null,
    (reason: unknown) => reason,
  );
  return { call, node: node.name, startedMs: startMs - phaseStartMs, tookMs: performance.now() - startMs, error };
}

export function failuresOf(samples: readonly Sample[]): Sample[] {
  return samples.filter(({ error }) => error !== null);
}

/** A table with a row for each phase: its failed calls, and the p99 of each kind of call. */
export function tableOf(phases: ReadonlyMap<string, readonly Sample[]>): string {
  const rows = [['p99 in ms', 'failed', ...CALL_NAMES]];
  for (const [phase, samples] of phases) {
    const times = CALL_NAMES.map((name) => samples.filter(({ call }) => call === name).map(({ tookMs }) => tookMs));
    const p99s = times.map((ofCall) => percentile(ofCall, 0.99).toFixed(0));
    rows.push([phase, `${failuresOf(samples).length} of ${samples.length}`, ...p99s]);
  }
  return rows.map(([name, ...cells]) => name!.padEnd(13) + cells.map((cell) => cell.padStart(12)).join('')).join('\n');
}
