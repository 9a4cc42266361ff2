import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { missing, runTool } from '../deploy/tool.ts';
import { afterwards, temporaryDirectory } from '../integration/data-directory.ts';
import { startServer } from '../integration/server-process.ts';
import { read } from './pages.ts';

const ORIGIN_IN_GUIDE = 'http://localhost:8080';
const EXAMPLES = [
  { language: 'python', tool: 'python3', args: [], file: 'example.py' },
  { language: 'go', tool: 'go', args: ['run'], file: 'example.go' },
  { language: 'java', tool: 'java', args: [], file: 'Example.java' },
] as const;

test('the examples of the languages guide write, patch and find a user', async (t) => {
  const page = read('docs/guides/languages.md');
  const server = await startServer(temporaryDirectory(t));
  afterwards(t, () => server.stop('SIGTERM'));
  const origin = `http://${server.host}:${server.httpPort}`;
  // An example blocks this process, which would not notice that the node has closed an idle connection.
  const requestUser = (method: string): Promise<Response> =>
    fetch(`${origin}/api/v1/kv/user:Ann%20Lee`, { method, headers: { Connection: 'close' } });

  for (const { language, tool, args, file } of EXAMPLES) {
    // A Java runtime without the compiler cannot run a source file.
    await t.test(language, { skip: missing(tool === 'java' ? 'javac' : tool) }, async () => {
      assert.ok(page.includes(`\`${[tool, ...args, file].join(' ')}\``), 'the guide names this command');
      const source = read(`docs/examples/${file}`);
      assert.ok(source.includes(ORIGIN_IN_GUIDE));
      const directory = temporaryDirectory(t);
      writeFileSync(join(directory, file), source.replace(ORIGIN_IN_GUIDE, origin));
      await requestUser('DELETE');

      const { status, output } = runTool(tool, [...args, file], directory);
      assert.equal(status, 0, output);
      const { value, revision } = (await (await requestUser('GET')).json()) as { value: unknown; revision: number };
      assert.deepEqual(value, { name: 'Ann', age: 31 });
      assert.match(output, new RegExp(`user:Ann Lee.*\\b31\\b.*\\b${revision}\\b`));
    });
  }
});
