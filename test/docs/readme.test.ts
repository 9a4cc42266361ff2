import assert from 'node:assert/strict';
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import test from 'node:test';
import { promisify } from 'node:util';
import { transform } from 'esbuild';
import { roundedText } from '../../bench/runner/report.ts';
import { CAIRN } from '../cli/built-command.ts';
import { afterwards, temporaryDirectory, until } from '../integration/data-directory.ts';
import { startInProcess } from '../integration/node-in-process.ts';
import { read } from './pages.ts';

const README = read('README.md');
const SPEED = /^## Speed\n(.*?)^## /ms.exec(README)![1]!;
const CLIENT = new URL('../../src/client/index.ts', import.meta.url).href;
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

/** The lines of a generated table of the benchmarks page, without the table's head, as cells. */
function tableOf(name: string): string[][] {
  const block = new RegExp(`figures: ${name} -->(.*?)<!-- end`, 's').exec(read('docs/benchmarks.md'))![1]!;
  const lines = block.split('\n').filter((line) => line.startsWith('|'));
  return lines.slice(2).map((line) => line.slice(2, -2).split(' | '));
}

function rounded(cell: string): string {
  const mode = cell.includes('(missed)') ? 'floor' : 'halfExpand';
  return cell.replace(/[\d,.]+/, (number) => roundedText(Number(number.replaceAll(',', '')), mode));
}

test('the section on speed has at most 230 words', () => {
  const words = SPEED.replace(/<!--.*?-->/g, '').split(/\s+/);
  const count = words.filter((word) => /\w/.test(word)).length;
  assert.ok(count <= 230, `${count} words`);
});

test('the README has one caption, which names one release and one machine', () => {
  const captions = README.match(/^\*Cairn .*\*$/gm)!;
  assert.equal(captions.length, 1);
  assert.doesNotMatch(captions[0], / and /);
});

test('the README has the rounded rates of the benchmarks page, with each missed target', () => {
  for (const [label, small, , large] of tableOf('bursts').filter(([label]) => !label!.includes('autocannon')))
    assert.ok(SPEED.includes(`| ${label} | ${rounded(small!)} | ${rounded(large!)} |`), label);
  const [, small, , large] = tableOf('beyond-cache').find(([label]) => label === 'HTTP')!;
  assert.ok(SPEED.includes(`${rounded(small!)} with 100 bytes, ${rounded(large!)} with 2 KB`));
});

test('the README gives the range of the ratios of each table that it cites, and both pauses', () => {
  for (const table of ['etcd', 'etcd-api', 'large', 'mongodb']) {
    const ratios = tableOf(table).flatMap((cells) => /[\d.]+/.exec(cells.at(-1)!)?.map(Number) ?? []);
    const range = `${roundedText(Math.min(...ratios))} to ${roundedText(Math.max(...ratios))} times`;
    assert.ok(SPEED.includes(range), range);
  }
  for (const [label, ours, etcd] of tableOf('failover'))
    assert.ok(SPEED.includes(`**${rounded(ours!)}**, against ${rounded(etcd!)}`), label);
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
