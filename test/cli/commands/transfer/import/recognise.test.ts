import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runCli, type Ran } from '../../../run-cli.ts';

const LINES = '{"id":1,"a":2}\n{"id":2,"a":3}\n';

function dryRun(input: string, ...words: string[]): Promise<Ran> {
  return runCli(['import', '--dry-run', ...words], input);
}

test('JSON after a comment, a title or a Markdown fence is refused because of that text', async () => {
  for (const [text, line] of [
    [`# users\n${LINES}`, 2],
    [`// users\r\n\r\n${LINES.replaceAll('\n', '\r\n')}`, 3],
    [`Here are the users:\n\`\`\`json\n${LINES}\`\`\`\n`, 3],
    [`\`\`\`\n${JSON.stringify([{ id: 1 }, { id: 2 }], null, 2)}\n\`\`\`\n`, 2],
  ] as const) {
    for (const flags of [[], ['--key', '{id}']]) {
      const { code, out, err } = await dryRun(text, ...flags);
      assert.deepEqual([code, out], [2, '']);
      assert.match(err, new RegExp(`error: the JSON in line ${line} follows other text, .*Markdown fences`));
    }
  }
});

test('JSON after a comment gets a warning if --key needs no column', async () => {
  const { err } = await dryRun(`# users\n${LINES}`, '--key', '{#row}');
  assert.match(err, /warning: this file may not be a table: the JSON in line 2 follows other text, "# users"/);
});

test('a table whose rows begin with a cell of JSON is still a table', async () => {
  const table = 'doc\tid\n{"a":1}\t7\n';
  assert.equal((await dryRun(table, '--key', '{id}')).code, 0);
  assert.match((await dryRun(table, '--key', '{name}')).err, /expected the columns of --key/);
});

test('a table whose only cell in a row is JSON gets the error about its columns too', async () => {
  const { err } = await dryRun('id\tdoc\n\t{"a":1}\n', '--key', '{name}');
  assert.match(err, /If the file is a table: expected the columns of --key, "name"; found "id", "doc"/);
});
