import { Option, type Command } from 'commander';
import {
  addConnectionOptions,
  addOutputOption,
  type ConnectionOptions,
  type OutputOptions,
} from '../../connect/connection-options.ts';
import { binaryTargets, httpTargets, type LoadTarget } from './load-targets.ts';
import { runLoad, type LoadPlan } from './load.ts';
import { positiveNumber, positiveSeconds, wholeNumber } from '../../input/numbers.ts';
import { say, writeRows, type Terminal } from '../../terminal/output.ts';
import { startProgress } from '../../terminal/progress.ts';

type Options = ConnectionOptions &
  OutputOptions & {
    readonly op: 'get' | 'put' | 'mixed';
    readonly http?: string;
    readonly connections: number;
    readonly pipeline: number;
    readonly seconds: number;
    readonly rate?: number;
    readonly keys: number;
    readonly valueBytes: number;
    readonly prefix: string;
  };

const PRELOAD_KEYS = 500;
const PRELOAD_BYTES = 1 << 20;
/** The upper limit of a node's --max-value-mb. */
const MAX_VALUE_BYTES = 16 << 20;

export function defineBench(bench: Command, terminal: Terminal): void {
  bench
    .addOption(
      new Option('--op <op>', 'type of request to send; "mixed" sends nine gets for each put')
        .choices(['get', 'put', 'mixed'])
        .default('mixed'),
    )
    .option('--http <url>', 'send the requests to the HTTP API at this URL, instead of using the binary protocol')
    .option('--connections <count>', 'number of connections to open to the node', wholeNumber(1), 16)
    .option('--pipeline <count>', 'concurrent requests on each connection; always 1 with --http', wholeNumber(1), 8)
    .option('--seconds <duration>', 'how long the benchmark runs, such as 30 (seconds) or 5m', positiveSeconds, 10)
    .option(
      '--rate <per second>',
      'send this many requests per second at a fixed rate, even if earlier requests are still unanswered',
      positiveNumber,
    )
    .option('--keys <count>', 'number of distinct keys that the benchmark uses', wholeNumber(1), 100_000)
    .option('--value-bytes <bytes>', 'size of each value, in bytes', wholeNumber(16, MAX_VALUE_BYTES), 100)
    .option('--prefix <prefix>', 'prefix of the keys that the benchmark reads and writes', 'bench:')
    .addHelpText(
      'after',
      `
With --rate, latency counts from the moment at which a request was due. Without it, each request
waits for the answer before it, so the latencies hide how many requests a stalled node holds up.

The load comes from one Node.js process, which manages about 50,000 requests a second.

Examples:
  cairn bench --op put --connections 50 --pipeline 1 --seconds 5
  cairn bench --rate 5000 --seconds 30 -o table
  cairn bench --http http://127.0.0.1:8080 --op get`,
    )
    .action(runBench.bind(null, terminal));
  addOutputOption(addConnectionOptions(bench));
}

async function runBench(terminal: Terminal, options: Options): Promise<void> {
  const value = Buffer.from(JSON.stringify({ data: 'x'.repeat(options.valueBytes - 11) }));
  const targets =
    options.http === undefined ? binaryTargets(options) : httpTargets(options.http, options.connections, options);
  const keyOf = (i: number): string => `${options.prefix}${String(i).padStart(12, '0')}`;
  try {
    if (options.op !== 'put') await preload(terminal, targets[0]!, options.keys, keyOf, value);
    // Several requests on one HTTP connection would only wait for each other.
    const pipeline = options.http === undefined ? options.pipeline : 1;
    const plan: LoadPlan = { ...options, pipeline, rate: options.rate ?? 0, value, keyOf };
    const progress = startProgress(terminal, 'bench', Math.ceil(options.seconds));
    const result = await runLoad(plan, targets, (seconds) => progress.update(seconds)).finally(() => progress.stop());
    const members = { op: options.op, protocol: options.http === undefined ? 'binary' : 'http', ...result };
    const row = Object.values(members).map(String);
    await writeRows(terminal, options.output, members, Object.keys(members), [row], `${result.perSecond}\n`);
    if (result.errors > 0)
      throw new Error(`${result.errors} of ${result.requests} requests failed, the first with: ${result.firstError}`);
  } finally {
    await Promise.all(targets.map((target) => target.close()));
  }
}

/** Stores every key, so that reads find a value. */
async function preload(
  terminal: Terminal,
  target: LoadTarget,
  keys: number,
  keyOf: (i: number) => string,
  value: Uint8Array,
): Promise<void> {
  say(terminal, `writing ${keys} keys first`);
  using progress = startProgress(terminal, 'keys', keys);
  const batch = Math.max(1, Math.min(PRELOAD_KEYS, Math.floor(PRELOAD_BYTES / value.length)));
  for (let first = 0; first < keys; first += batch) {
    const count = Math.min(batch, keys - first);
    await target.putMany(
      Array.from({ length: count }, (_, i) => keyOf(first + i)),
      value,
    );
    progress.update(first + count);
  }
}
