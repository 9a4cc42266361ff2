import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import test from 'node:test';
import { promisify } from 'node:util';
import { transform } from 'esbuild';
import { runCli } from '../cli/run-cli.ts';
import { afterwards, temporaryDirectory } from '../integration/data-directory.ts';
import { startInProcess } from '../integration/node-in-process.ts';
import { read, tableRows } from './pages.ts';

const PAGE = 'docs/guides/queries.md';
const CLIENT = new URL('../../src/client/index.ts', import.meta.url).href;
const NO_CURL = spawnSync('curl', ['--version']).status === 0 ? false : 'curl is not installed';
const run = promisify(execFile);

function shapeOf(output: string): string {
  return output.trim().replace(/\b\d{15,16}\b/g, 'REVISION');
}

test('the examples of the guide to queries print what it shows', { skip: NO_CURL }, async (t) => {
  const node = await startInProcess(temporaryDirectory(t), []);
  afterwards(t, () => node.stop());
  const [http, endpoint] = [`127.0.0.1:${node.httpPort}`, `127.0.0.1:${node.clientPort}`];
  const cairn = async (...words: string[]): Promise<string> => {
    const { code, out, err } = await runCli([...words, '--url', `http://${http}`]);
    assert.equal(code, 0, `${words.join(' ')}: ${err}`);
    return out;
  };

  const examples = [...read(PAGE).matchAll(/^\$ (.*)\n((?:[^\n`$].*\n)+)/gm)];
  assert.ok(examples.length >= 10);
  for (const [, command, output] of examples) {
    const line = command!.replace('localhost:8080', http);
    const printed = line.startsWith('curl ')
      ? (
          await run('sh', ['-c', line.replace('curl', 'curl --disable --silent')], {
            env: { PATH: process.env['PATH'] },
          })
        ).stdout
      : await cairn(...argumentsOf(line));
    assert.equal(shapeOf(printed), shapeOf(output!), command);
  }

  const cells = tableRows(PAGE).map(([first]) => first!);
  const filters = cells.flatMap((cell) => Array.from(cell.matchAll(/`(\{.*?\})`/g), ([, filter]) => filter!));
  assert.ok(filters.length >= 14);
  for (const filter of filters) await cairn('query', 'order:', filter);

  const blocks = Array.from(read(PAGE).matchAll(/```ts\n(.*?)```/gs), ([, block]) => block!);
  const start = `import { CairnClient } from '${CLIENT}'; const cairn = new CairnClient({ endpoints: ['${endpoint}'] });`;
  const { code } = await transform([start, ...blocks, 'await cairn.close();'].join('\n'), { loader: 'ts' });
  const { stdout } = await run(process.execPath, ['--input-type=module', '--eval', code], { env: { NO_COLOR: '1' } });
  const shown = Array.from(blocks.join('').matchAll(/console\.log.*\/\/ (.*\n)/g), ([, text]) => text!);
  assert.equal(stdout, shown.join(''));
});

/** The words behind `cairn`. The examples quote only with single quotes. */
function argumentsOf(line: string): string[] {
  return Array.from(line.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) => quoted ?? word).slice(1);
}
