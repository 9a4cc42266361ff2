import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { brokenLinks, linksOf } from '../docs/links.ts';
import { afterwards, temporaryDirectory } from '../integration/data-directory.ts';
import { startServer } from '../integration/server-process.ts';
import { projectRoot } from '../tidy/source-tree.ts';

const root = projectRoot();
const run = promisify(execFile);

const PROGRAM = `
  const cairn = new CairnClient({ endpoints: [process.argv[2]] });
  cairn.put('greeting', { from: process.argv[3] })
    .then(() => cairn.get('greeting'))
    .then((entry) => console.log(entry.value.from))
    .then(() => cairn.put('greeting', 1, { ifAbsent: true }))
    .catch((error) => console.log(error instanceof ConflictError))
    .then(() => cairn.close());`;

const ADAPTERS = `
  const own = new CairnClient({ endpoints: [process.argv[2]] });
  const driver = cairnDriver({ endpoints: [process.argv[2]], base: 'app' });
  const store = new KeyvCairn(own);
  store.set('keyv:a', '"from Keyv"')
    .then(() => driver.setItem('a', 'from unstorage'))
    .then(() => Promise.all([store.get('keyv:a'), driver.getItem('a')]))
    .then((values) => console.log(values.join()))
    .then(() => Promise.all([own.close(), driver.dispose()]));`;

const TYPED = `
  import { CairnClient, ConflictError, type Entry, type QueryOptions } from 'cairn-kv';
  import { KeyvCairn } from 'cairn-kv/keyv';
  import cairnDriver from 'cairn-kv/unstorage';
  export const adapters = [new KeyvCairn({ endpoints: ['a:1'] }), cairnDriver({ endpoints: ['a:1'], base: 'b' })];
  export async function age(cairn: CairnClient): Promise<number | undefined> {
    const entry: Entry<{ age: number }> | null = await cairn.get<{ age: number }>('user');
    // @ts-expect-error There is no such option.
    await cairn.put('user', 1, { tll: 5 }).catch((error: unknown) => error instanceof ConflictError);
    const adults: QueryOptions = { prefix: 'user', filter: { age: { $gte: 18n }, born: { $lt: new Date() } } };
    for await (const { value } of cairn.query<{ age: number }>(adults)) return value.age;
    // @ts-expect-error These items have no values.
    for await (const { value } of cairn.query({ ...adults, keysOnly: true })) return value;
    return entry?.value.age;
  }`;

/** Only this program is compiled with Temporal's types. */
const WITH_TEMPORAL = `
  import type { CairnClient, Filter, FilterOf } from 'cairn-kv';
  type Booking = { at: Temporal.Instant; day: Temporal.PlainDate; createdAt: string; total: number };
  const [now, day] = [Temporal.Now.instant(), Temporal.Now.plainDateISO()];
  export const untyped: Filter = { at: { $gte: now }, day };
  export const typed: FilterOf<Booking> = { at: { $gte: now, $lt: '2040' }, day: { $in: [day] }, createdAt: now };
  // @ts-expect-error An instant is stored as a string, which has no members.
  export const inside: FilterOf<Booking> = { 'at.epochMilliseconds': 1 };
  // @ts-expect-error A number is not compared with a time.
  export const number: FilterOf<Booking> = { total: { $gt: now } };
  export const calls = (cairn: CairnClient) => [
    cairn.update<Booking>('a', { $set: { day }, $max: { at: now } }),
    cairn.put('a', 1, { expiresAt: now }),
    // @ts-expect-error A day is not an instant.
    cairn.put('a', 1, { expiresAt: day }),
  ];`;

/** The first TypeScript program of a page, which a reader copies. */
function firstProgramOf(page: string): string {
  const program = /```ts\n(.*?)```/s.exec(fs.readFileSync(path.join(root, page), 'utf8'))?.[1] ?? '';
  assert.ok(program.startsWith('import { CairnClient'), page);
  return program;
}

test('the package of the client alone installs offline, runs with import, require and in a bundle, and brings its types', async (t) => {
  const { stdout } = await run(process.execPath, [path.join(root, 'scripts/pack-client.mjs')]);
  const folder = temporaryDirectory(t);
  const inFolder = { cwd: folder };
  fs.writeFileSync(path.join(folder, 'package.json'), '{}');
  await run('npm', ['install', '--offline', '--no-audit', '--no-fund', stdout.trim()], inFolder);

  const modules = path.join(folder, 'node_modules');
  const files = fs.readdirSync(modules, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const bytes = files.map((entry) => fs.statSync(path.join(entry.parentPath, entry.name)).size);
  assert.ok(bytes.reduce((sum, size) => sum + size, 0) < 1.1e6);
  assert.deepEqual(
    fs.readdirSync(modules).filter((name) => !name.startsWith('.')),
    ['cairn-kv'],
  );
  assert.deepEqual(brokenLinks(modules, linksOf(modules, 'cairn-kv/README.md')), []);

  const server = await startServer(temporaryDirectory(t));
  afterwards(t, () => server.stop('SIGTERM'));
  const names = '{ CairnClient, ConflictError }';
  fs.writeFileSync(path.join(folder, 'a.mjs'), `import ${names} from 'cairn-kv';${PROGRAM}`);
  fs.writeFileSync(path.join(folder, 'a.cjs'), `const ${names} = require('cairn-kv');${PROGRAM}`);
  const address = `${server.host}:${server.clientPort}`;
  const imports = [
    ['{ CairnClient }', 'client'],
    ['{ KeyvCairn }', 'keyv'],
    ['cairnDriver', 'unstorage'],
  ] as const;
  const imported = imports.map(([name, entry]) => `import ${name} from 'cairn-kv/${entry}';`).join('');
  const required = imports.map(([name, entry]) => {
    const whole = `require('cairn-kv/${entry}')`;
    return `const ${name} = ${name.startsWith('{') ? whole : `${whole}.default`};`;
  });
  fs.writeFileSync(path.join(folder, 'b.mjs'), imported + ADAPTERS);
  fs.writeFileSync(path.join(folder, 'b.cjs'), required.join('') + ADAPTERS);
  const bundled = { bundle: true, platform: 'node', format: 'esm', outExtension: { '.js': '.mjs' } } as const;
  await build({ ...bundled, absWorkingDir: folder, entryPoints: ['a.mjs', 'b.mjs'], outdir: 'bundled' });
  for (const program of ['b.mjs', 'b.cjs', 'bundled/b.mjs']) {
    const { stdout: printed } = await run(process.execPath, [program, address], inFolder);
    assert.equal(printed, '"from Keyv",from unstorage\n', program);
  }
  for (const program of ['a.mjs', 'a.cjs', 'bundled/a.mjs']) {
    assert.equal((await run(process.execPath, [program, address, program], inFolder)).stdout, `${program}\ntrue\n`);
  }

  for (const name of ['typed.mts', 'typed.cts', 'typed.ts']) fs.writeFileSync(path.join(folder, name), TYPED);
  fs.writeFileSync(path.join(folder, 'temporal.mts'), WITH_TEMPORAL);
  const pages = ['README.md', 'docs/guides/client.md', 'docs/guides/transactions.md'];
  for (const [i, page] of pages.entries()) fs.writeFileSync(path.join(folder, `page${i}.mts`), firstProgramOf(page));
  const tsc = path.join(root, 'node_modules/typescript/lib/tsc.js');
  const types = ['--types', 'node', '--typeRoots', path.join(root, 'node_modules/@types')];
  for (const options of [
    ['--module', 'nodenext', 'typed.mts', 'typed.cts', ...pages.map((_, i) => `page${i}.mts`)],
    ['--module', 'esnext', '--moduleResolution', 'bundler', 'typed.ts'],
    ['--module', 'nodenext', '--lib', 'es2022,esnext.temporal', 'temporal.mts'],
  ]) {
    await run(process.execPath, [tsc, '--noEmit', '--strict', '--target', 'es2022', ...types, ...options], inFolder);
  }
  // TypeScript 5 with `moduleResolution: node` ignores "exports" and looks for this file.
  // TypeScript 7 can't be asked.
  assert.ok(fs.existsSync(path.join(modules, 'cairn-kv/client.d.ts')));
});
