import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { afterwards, SMALL, temporaryDirectory } from '../../../integration/data-directory.ts';
import { startServer } from '../../../integration/server-process.ts';
import { startPluginNode, type PluginNode } from '../../../plugins/runtime/start-plugin-node.ts';
import { onnxModel } from '../../../plugins/models/onnx-writer.ts';
import { scaleModel } from '../../../plugins/models/sample-models.ts';
import { runCli, type Ran } from '../../run-cli.ts';

let node: PluginNode;

before(async () => {
  node = await startPluginNode({ plugins: { models: {} } });
  const client = node.client();
  await client.put('user:1', { age: 30, plan: { price: 9 } });
  await client.put('user:2', { age: 40, plan: { price: 5 } });
  await client.put('user:3', { age: 50 });
});

after(() => node.close());

function cairn(words: string, input: string | Uint8Array = '', token?: string): Promise<Ran> {
  const url = `http://${node.host}:${node.httpPort}`;
  return runCli([...words.split(' '), '--url', url], input, token === undefined ? {} : { CAIRN_TOKEN: token });
}

async function done(words: string, input?: string | Uint8Array, token?: string): Promise<string> {
  const { code, out, err } = await cairn(words, input, token);
  assert.equal(code, 0, `cairn ${words}: ${err}`);
  return out;
}

async function fails(
  words: string,
  code: number,
  reason: RegExp,
  input?: string | Uint8Array,
  token?: string,
): Promise<Ran> {
  const ran = await cairn(words, input, token);
  assert.match(ran.err, reason, `cairn ${words}`);
  assert.equal(ran.code, code, `cairn ${words}: ${ran.err}`);
  return ran;
}

function push(name: string, factor: number): Promise<string> {
  return done(`model push ${name} - --input x=age,plan.price -o raw`, scaleModel(factor, 2));
}

test('a model is pushed, listed, rolled back and deleted', async () => {
  const file = join(node.directory, 'double.onnx');
  writeFileSync(file, scaleModel(2, 2));
  assert.match(
    await done(`model push life ${file} --input x=age,plan.price`),
    /^NAME +VERSION.*\nlife +1 +yes +\d+ +\S+Z +x FP32\[-1,2\] = age,plan\.price +y FP32\[-1,2\]\n$/,
  );
  assert.equal(await push('life', 3), '2\n');
  assert.match(await done('model list'), /life +1 +no .*\nlife +2 +yes /);
  assert.equal(await done('model predict life user:1 -o raw'), '{"y":[90,27]}\n');
  assert.equal(await done('model predict life user:1 --model-version 1 -o raw'), '{"y":[60,18]}\n');

  await fails('model del life 2', 4, /current/);
  assert.deepEqual(JSON.parse(await done('model use life 1 --json')), { name: 'life', version: 1 });
  assert.equal(await done('model predict life user:1 -o raw'), '{"y":[60,18]}\n');
  assert.equal(await done('model del life 2'), '');
  await fails('model use life 2', 3, /version/);
  assert.match(
    await done('model list life --json'),
    /^\{"items":\[\{"name":"life","current":1,"versions":\[\{"version":1,/,
  );
  assert.deepEqual(JSON.parse(await done('model del life -o json')), { name: 'life', deleted: [1] });
  for (const words of ['del life', 'list life', 'predict life user:1']) await fails(`model ${words}`, 3, /life/);
});

test('predict prints the outputs of the keys that fit, and its exit code tells of the others', async () => {
  await push('keys', 2);
  assert.match(await done('model predict keys user:1'), /^\{"model":"keys","version":1,"results":\[\{"key":"user:1",/);
  assert.equal(
    await done('model predict keys user:1 user:2 -o table'),
    'KEY     y\nuser:1  [60,18]\nuser:2  [80,10]\n',
  );
  const absent = await fails('model predict keys nobody user:1 -o raw', 3, /no prediction for 1 of 2; "nobody"/);
  assert.equal(absent.out, 'null\n{"y":[60,18]}\n');
  const misfit = await fails('model predict keys user:3 nobody -o table', 1, /2 of 2; "user:3": .*plan\.price/);
  assert.match(misfit.out, /^KEY +ERROR\nuser:3 +.*plan\.price/);
});

test('a push warns if the paths do not match the columns of an input', async () => {
  const warning = async (flags: string): Promise<string> => {
    const { code, err } = await cairn(`model push columns -${flags}`, scaleModel(2, 3));
    assert.equal(code, 0, err);
    return err;
  };
  assert.match(await warning(''), /"x" has 3 columns and no --input.* --input x=PATH,PATH\n$/);
  assert.match(await warning(' --input x=a,b'), /names 2 paths, so predict and score fail unless some paths/);
  assert.match(await warning(' --input x=a,b,c,d'), /names 4 paths, so predict and score fail\n$/);
  assert.equal(await warning(' --input x=a,b,c'), '');
  assert.equal(await warning(' --input x=embedding'), '');
});

test('predict takes values from the command line or from a file', async () => {
  await push('values', 2);
  const [one, two] = ['{"age":1,"plan":{"price":2}}', '{"age":3,"plan":{"price":4}}'];
  const expected = 'VALUE  y\n1      [2,4]\n2      [6,8]\n';
  assert.equal(await done(`model predict values --value ${one} --value ${two} -o table`), expected);
  assert.equal(await done('model predict values --file - -o table', `\ufeff[${one},\r\n${two}]\r\n`), expected);
  await fails('model predict values --value {"age":1}', 2, /plan\.price/);
  await fails('model predict values --value {age:1}', 2, /--value:1:2/);
  await fails('model predict values --file -', 2, /expected a JSON array/, one);
  await fails('model predict values', 2, /neither given/);
  await fails(`model predict values user:1 --value ${one}`, 2, /both given/);
});

test('a wrong file, name or version is wrong usage', async () => {
  await fails(`model push bad ${join(node.directory, 'absent.onnx')}`, 2, /there is no such file/);
  await fails('model push bad -', 2, /is empty; pass an ONNX file/);
  await fails('model push bad -', 2, /ONNX/, 'age,price\n1,2\n');
  await fails('model push bad -', 2, /at most 16 MiB/, Buffer.alloc((16 << 20) + 1));
  await fails('model push bad - --input z=age', 2, /\bz\b/, scaleModel(2));
  await fails('model del ..', 2, /expected the name of a model/);
  await fails('model del a/versions/1', 2, /name/);
  await fails('model use bad latest', 2, /expected a whole number from 1/);
  await fails('model list bad', 3, /there is no model "bad"/);
});

test('control characters in the names of tensors and in keys do not reach a table', async () => {
  const name = 'y\x1b[2J\n';
  const tensor = { datatype: 'FP32' as const, shape: [-1, 1] };
  const nodes = [{ op: 'Identity', inputs: ['age'], outputs: [name] }];
  const onnx = onnxModel({ inputs: [{ name: 'age', ...tensor }], outputs: [{ name, ...tensor }], nodes });
  assert.match(await done('model push odd -', onnx), /y·\[2J· FP32/);
  const { out, err } = await cairn('model predict odd user:1 \x1b]0;key -o table');
  assert.match(out, /^KEY +y·\[2J· +ERROR\nuser:1 +\[30\]\n·\]0;key /);
  assert.ok(!(out + err).includes('\x1b'));
});

test('a node without the plugin is named, with the option that it needs', async (t) => {
  const plain = await startServer(temporaryDirectory(t), SMALL);
  afterwards(t, () => plain.stop('SIGKILL'));
  for (const words of ['list', 'push m -', 'use m 1', 'del m', 'predict m k']) {
    const http = `${plain.host}:${plain.httpPort}`;
    const { code, err } = await runCli(['model', ...words.split(' '), '--http', http], scaleModel(2));
    assert.match(err, /this node does not run the models plugin; .*--plugin models/);
    assert.equal(code, 1);
  }
});

// This test turns authentication on, so it is the last one.
test('the role of docs/guides/models.md may predict, and may not change a model', async () => {
  await push('churn', 2);
  const password = 'correct horse battery\n';
  await done(`init --data-dir ${join(node.directory, 'data')}`, password);
  const admin = (await done('auth login --user admin', password)).trim();
  await done('auth enable', '', admin);
  const routes = '--write-key plugins/models/v2/models/churn/predict';
  await done(`role set scorer --read user: --read models/churn/ ${routes}`, '', admin);
  await done('user set shop --roles scorer', '', admin);
  const shop = (await done('token create --user shop', '', admin)).trim();

  assert.equal(await done('model predict churn user:1 -o raw', '', shop), '{"y":[60,18]}\n');
  await fails('model predict churn user:1', 5, /Log in/);
  await fails('model predict churn order:1', 5, /order:1/, '', shop);
  await fails('model del churn', 5, /is not allowed to/, '', shop);
});
