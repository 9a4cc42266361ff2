import assert from 'node:assert/strict';
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import test from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { transform } from 'esbuild';
import { afterwards, temporaryDirectory, until } from '../integration/data-directory.js';
import { startInProcess } from '../integration/node-in-process.js';
import { read } from './pages.js';

const README = read('README.md');
const CAIRN = fileURLToPath(new URL('../../src/cli/cairn.js', import.meta.url));
const CLIENT = new URL('../../src/client/index.js', import.meta.url).href;
const REVISION = /\b\d{15,16}\b/g;
const NO_CURL = spawnSync('curl', ['--version']).status === 0 ? false : 'curl is not installed';

interface Example {
  readonly command: string;
  readonly output: string;
}

/** The lines `$ program ...` of the README, in their order, each with the lines below it. */
function examplesOf(program: string): Example[] {
  const found = README.matchAll(new RegExp(`^\\$ (${program} .*)\\n((?:(?![$\`]).*\\n)+)`, 'gm'));
  return Array.from(found, ([, command, output]) => ({ command: command!, output: output!.trim() }));
}

/** Replaces what differs from run to run. */
function shapeOf(output: string): string {
  return output.replace(REVISION, 'REVISION').replace(/"(expiresAt|requestId)":"[^"]+"/g, '$1');
}

/** Returns the output of a shell command. A watch never ends, so it is stopped at the progress after its first put. */
async function outputOf(command: string, environment: Readonly<Record<string, string>>): Promise<string> {
  const child = spawn('sh', ['-c', `exec ${command}`], {
    env: { PATH: process.env['PATH'], ...environment },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const closed = once(child, 'close');
  let output = '';
  for await (const text of child.stdout.setEncoding('utf8')) {
    output += text as string;
    const event = /^.*?\nevent: put\n.*?\nevent: progress\n.*?(?=\n\n)/s.exec(output);
    if (event === null) continue;
    child.kill();
    await closed;
    // On a busy machine, the watch may report its progress or a stall before the put.
    return event[0].replace(/^(?:id: .*\n)?event: (?:progress|stalled)\ndata: .*\n\n/gm, '');
  }
  assert.deepEqual(await closed, [0, null], command);
  return output.trim();
}

test('the headline figures of the README are those of the benchmarks page', () => {
  const rows = read('docs/benchmarks.md').split('\n');
  const headlines = [...README.matchAll(/\*\*(.+)\*\*, ([\d.]+) times/g)];
  assert.equal(headlines.length, 3);
  for (const [headline, rate, ratio] of headlines) {
    assert.ok(
      rows.some((row) => row.includes(`| ${rate} |`) && row.includes(ratio!)),
      headline,
    );
  }
});

test('the README has one caption, which names one release and one machine', () => {
  const captions = README.match(/^\*Cairn .*\*$/gm)!;
  assert.equal(captions.length, 1);
  assert.doesNotMatch(captions[0], / and /);
});

test("the README's table of results has the rates of the benchmarks page, with each missed target", () => {
  const table = /figures: results -->(.*?)<!-- end/s.exec(README)![1]!;
  const rates = Array.from(table.matchAll(/^\|.*\/s \| (.+) \| (.+) \|$/gm), (row) => row.slice(1)).flat();
  assert.equal(rates.length, 14);
  for (const rate of rates) assert.ok(read('docs/benchmarks.md').includes(`| ${rate} `), rate);
});

test('the README gives the range of the ratios that the benchmarks page has for the etcd port', () => {
  const table = /figures: etcd-api -->(.*?)<!-- end/s.exec(read('docs/benchmarks.md'))![1]!;
  const ratios = Array.from(table.matchAll(/([\d.]+)\** \(/g), ([, ratio]) => Number(ratio));
  const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)} times`;
  assert.ok(README.includes(range), range);
});

test('the examples of the README print what it shows', async (t) => {
  const node = await startInProcess(temporaryDirectory(t), []);
  afterwards(t, () => node.stop());
  const readyz = `http://127.0.0.1:${node.managementPort}/readyz`;
  await until('the node is ready', async () => (await fetch(readyz)).status === 200);
  const endpoint = `127.0.0.1:${node.clientPort}`;

  /** Later examples name the revisions that earlier ones have printed. */
  const revisions = new Map<string, string>();
  const check = async (program: string, start: string): Promise<void> => {
    const examples = examplesOf(program);
    assert.ok(examples.length >= 2, `expected examples with ${program}, found ${examples.length}`);
    for (const { command, output } of examples) {
      const line = command
        .slice(program.length)
        .replace('localhost:8080', `127.0.0.1:${node.httpPort}`)
        .replace(REVISION, (shown) => revisions.get(shown) ?? shown);
      const printed = await outputOf(start + line, { CAIRN_ENDPOINTS: endpoint, NODE: process.execPath, CAIRN });
      assert.equal(shapeOf(printed), shapeOf(output), command);
      const real = printed.match(REVISION) ?? [];
      for (const [i, shown] of (output.match(REVISION) ?? []).entries()) {
        assert.equal(real[i], revisions.get(shown) ?? real[i], `${command}: revision ${shown}`);
        revisions.set(shown, real[i]!);
      }
    }
  };

  await t.test('with curl', { skip: NO_CURL }, () => check('curl', 'curl --disable --silent --show-error'));
  await t.test('with the cairn command', () => check('cairn', '"$NODE" "$CAIRN"'));
  await t.test('in TypeScript', async () => {
    const source = /```ts\n(.*?)```/s.exec(README)![1]!.replace('cairn-kv', CLIENT).replace('127.0.0.1:9090', endpoint);
    const { code } = await transform(source, { loader: 'ts' });
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', code], {
      env: { NO_COLOR: '1' },
    });
    assert.match(stdout, /^user:123 \{ name: 'John', age: 31 \}$/m);
  });
});
