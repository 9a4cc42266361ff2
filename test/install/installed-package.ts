import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { afterwards, temporaryDirectory } from '../integration/data-directory.ts';
import { startServer } from '../integration/server-process.ts';
import { connect, enableKeyspace } from '../server/api/etcd/etcd-node.ts';
import { projectRoot } from '../tidy/source-tree.ts';

const run = promisify(execFile);

const PROGRAM = `
  const cairn = new CairnClient({ endpoints: [process.argv[2]] });
  cairn.put('greeting', { from: process.argv[3] }).then(() => cairn.close());`;

const TYPED = `
  import { CairnClient, type Entry } from 'cairn-kv';
  import { CairnClient as Same } from 'cairn-kv/client';
  const cairn: Same = new CairnClient({ endpoints: ['a:1'] });
  export const entry: Promise<Entry<number> | null> = cairn.get<number>('a');
  // @ts-expect-error There is no such option.
  export const put = cairn.put('a', 1, { tll: 5 });`;

/** Folders of src/ that the client shares with the server. */
const SHARED = /^node_modules\/cairn-kv\/dist\/src\/(?:base|client|encoding|platform|ports)\//;

/**
 * Starts a node with `command`, loads its console, and stores a key in each way in which a program can
 * have the client. The package is in the node_modules of `folder`.
 */
export async function checkInstalled(t: TestContext, command: string, folder: string): Promise<void> {
  const node = await startServer(temporaryDirectory(t), ['--etcd-port', '0'], {}, '127.0.0.1', command);
  afterwards(t, () => node.stop('SIGTERM'));
  await checkConsole(`http://${node.host}:${node.managementPort}`);

  const write = (name: string, text: string): void => fs.writeFileSync(path.join(folder, name), text);
  write('import.mjs', `import { CairnClient } from 'cairn-kv';${PROGRAM}`);
  write('require.cjs', `const { CairnClient } = require('cairn-kv');${PROGRAM}`);
  await bundle(folder, 'import.mjs', 'bundle.mjs');
  const address = `${node.host}:${node.clientPort}`;
  for (const program of ['import.mjs', 'require.cjs', 'bundle.mjs']) {
    await run(process.execPath, [program, address, program], { cwd: folder });
    const { stdout } = await run(command, ['get', 'greeting', '--endpoints', address], { cwd: folder });
    assert.deepEqual((JSON.parse(stdout) as { value: unknown }).value, { from: program });
  }

  await checkEtcd(t, node.host, node.managementPort);
  await checkEntries(folder);
  write('typed.mts', TYPED);
  write('typed.cts', TYPED);
  await compile(folder, '--noEmit', 'typed.mts', 'typed.cts');
}

/** Runs the compiler of the checkout in `folder`, where it finds only the types of the installed package. */
export async function compile(folder: string, ...args: string[]): Promise<void> {
  const modules = path.join(projectRoot(), 'node_modules');
  const types = ['--types', 'node', '--typeRoots', path.join(modules, '@types')];
  const options = ['--strict', '--module', 'nodenext', ...types, ...args];
  await run(process.execPath, [path.join(modules, 'typescript/lib/tsc.js'), ...options], { cwd: folder });
}

async function checkConsole(origin: string): Promise<void> {
  const page = await (await fetch(origin, { headers: { accept: 'text/html' } })).text();
  const script = /<script type="module" src="([^"]+)"/.exec(page)?.[1];
  assert.ok(script !== undefined, page);
  const answer = await fetch(origin + script);
  assert.equal(answer.status, 200);
  assert.notEqual(await answer.text(), '');
}

/** A node loads the code of etcd's messages only with the first call. */
async function checkEtcd(t: TestContext, host: string, managementPort: number): Promise<void> {
  const origin = `http://${host}:${managementPort}`;
  await enableKeyspace(origin);
  const { ports } = (await (await fetch(`${origin}/api/v1/ports`)).json()) as { ports: { etcd: number } };
  const client = await connect(t, `http://${host}:${ports.etcd}`);
  await client.call('Put', { key: Buffer.from('greeting') });
}

/** Also checks that the client loads nothing of the server. */
async function bundle(folder: string, program: string, outfile: string): Promise<void> {
  const { metafile } = await build({
    absWorkingDir: folder,
    entryPoints: [program],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    metafile: true,
  });
  const files = Object.keys(metafile.inputs);
  assert.deepEqual(
    files.filter((file) => file.includes('/dist/src/') && !SHARED.test(file)),
    [],
  );
  const libraries = new Set(files.flatMap((file) => /^.*node_modules\/([^/]+)/.exec(file)?.[1] ?? []));
  assert.deepEqual([...libraries].toSorted(), ['cairn-kv', 'long', 'protobufjs']);
}

/** Each entry exports what its module does, and the libraries that the package carries load. */
async function checkEntries(folder: string): Promise<void> {
  const program = `
    import assert from 'node:assert/strict';
    import { createRequire } from 'node:module';
    const modules = {
      '': 'client/index',
      '/client': 'client/index',
      '/keyv': 'client/keyv',
      '/unstorage': 'client/unstorage',
      '/testing': 'testing/index',
      '/plugin': 'plugins/runtime/index',
    };
    for (const [entry, name] of Object.entries(modules)) {
      const own = await import('./node_modules/cairn-kv/dist/src/' + name + '.js');
      const imported = await import('cairn-kv' + entry);
      assert.deepEqual(Object.keys(imported), Object.keys(own));
      const required = createRequire(import.meta.url)('cairn-kv' + entry);
      for (const each of Object.keys(own)) assert.equal(required[each], imported[each]);
    }
    const require = createRequire(import.meta.resolve('cairn-kv/package.json'));
    require('@aws-sdk/credential-provider-node');`;
  await run(process.execPath, ['--input-type=module', '--eval', program], { cwd: folder });
}
