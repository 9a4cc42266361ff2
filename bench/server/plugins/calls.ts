// What the rows of plugins share. A call of a plugin takes two processes, which may use two cores,
// while a peer has one. So each round gives the rate and also the CPU time of all processes.
import path from 'node:path';
import { setTimeout as after } from 'node:timers/promises';
import type { PluginsJson } from '../../../src/base/plugin-json.ts';
import { startCairn, type CairnNode } from '../../runner/cairn-node.ts';
import { Child, root } from '../../runner/child.ts';
import { postLoad } from '../../runner/http-load.ts';
import { localPort } from '../../runner/loopback.ts';
import type { Bar, Bench, Figure } from '../../runner/row.ts';
import { interleave, ratioFigure } from '../../runner/statistics.ts';

export const CONNECTIONS = 64;
const START_TIMEOUT_MS = 60_000;

export interface Server {
  readonly child: Child;
  readonly url: string;
}

export interface Call extends Server {
  readonly name: string;
  readonly body: unknown;
  readonly connections?: number;
}

/** Each list has a number for each round. */
export interface Measured {
  readonly name: string;
  readonly rates: readonly number[];
  readonly cpuUs: readonly number[];
}

/** `plugin` is the value of --plugin. `url` is the address of the plugin. */
export async function startWithPlugin(folder: string, plugin: string): Promise<CairnNode & Server> {
  const node = await startCairn(folder, [`--plugin=${plugin}`]);
  const list = `${node.httpUrl}/api/v1/plugins`;
  for (const deadline = performance.now() + START_TIMEOUT_MS; ; await after(50)) {
    const { name, state, error = '' } = ((await (await fetch(list)).json()) as PluginsJson).items[0]!;
    if (state === 'running') return { ...node, url: `${list}/${name}` };
    if (state === 'failed' || performance.now() > deadline) throw new Error(`the plugin ${name} is ${state}: ${error}`);
  }
}

/** `script` is a path below the project's root. */
export async function startPeer(script: string, env: NodeJS.ProcessEnv = {}): Promise<Server> {
  const port = await localPort();
  const child = new Child('bare node:http', process.execPath, [path.join(root, script)], {
    ...env,
    PORT: String(port),
  });
  await child.line((line) => (line === 'ready' ? true : null));
  return { child, url: `http://127.0.0.1:${port}` };
}

/** Runs the rounds of the calls in turn. */
export async function measure({ rounds, seconds, say }: Bench, calls: readonly Call[]): Promise<Measured[]> {
  const cpuUs: number[][] = calls.map(() => []);
  const contestants = calls.map(({ name, child, url, body, connections = CONNECTIONS }, i) => ({
    name,
    run: async (duration: number): Promise<number> => {
      const before = child.cpuMsWithChildren();
      const { requests, perSecond } = await postLoad(url, JSON.stringify(body), connections, duration);
      cpuUs[i]!.push(((child.cpuMsWithChildren() - before) * 1000) / requests);
      return perSecond;
    },
  }));
  // V8 takes seconds to optimize WebAssembly, which is longer than the warm-up of `interleave`.
  if (rounds > 1) for (const { run } of contestants) await run(seconds);
  const rates = await interleave(rounds, seconds, contestants, say);
  return calls.map(({ name }, i) => ({ name, rates: rates[i]!, cpuUs: cpuUs[i]!.slice(-rounds) }));
}

/** The ratio of the rates, and that of the CPU times where the system tells them. */
export function comparison(name: string, title: string, bar: Bar | null, ours: Measured, peer: Measured): Figure[] {
  const figure = (suffix: string, text: string, unit: string, list: 'rates' | 'cpuUs'): Figure =>
    ratioFigure(
      name + suffix,
      text,
      list === 'rates' ? bar : null,
      { name: 'Cairn', unit, rounds: ours[list] },
      { name: 'bare node:http', unit, rounds: peer[list] },
    );
  const rate = figure('', title, '/s', 'rates');
  return Number.isNaN(ours.cpuUs[0]) ? [rate] : [rate, figure('-cpu', '  CPU time of a call', 'us', 'cpuUs')];
}
