import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';
import { statementsOf } from '../../../../src/cli/commands/sql/sql-text.ts';
import { temporaryDirectory } from '../../../integration/data-directory.ts';
import { projectRoot } from '../../../tidy/source-tree.ts';

test('in a project without DuckDB, or with an old version, the command says what to install, and where', (t) => {
  const project = temporaryDirectory(t);
  const [from, to] = [projectRoot(), path.join(project, 'node_modules/cairn-kv')];
  for (const name of ['package.json', 'dist/src/cli/cairn.js']) cpSync(path.join(from, name), path.join(to, name));
  const filter = (file: string): boolean => path.basename(file) !== 'workers';
  cpSync(path.join(from, 'dist/bundle'), path.join(to, 'dist/bundle'), { recursive: true, filter });
  mkdirSync(path.join(to, 'node_modules'));
  for (const name of readdirSync(path.join(from, 'node_modules')).filter((each) => each !== '@duckdb')) {
    symlinkSync(path.join(from, 'node_modules', name), path.join(to, 'node_modules', name));
  }
  writeFileSync(path.join(project, 'package.json'), '{}');
  const command = [path.join(to, 'dist/src/cli/cairn.js'), 'sql', 'SELECT 1'];
  const { status, stderr } = spawnSync(process.execPath, command, { encoding: 'utf8' });
  assert.match(stderr, /needs DuckDB, which is not installed.*npm install @duckdb\/node-api@\d\S+\n/s);
  assert.equal(status, 1);
  const old = path.join(project, 'node_modules/@duckdb/node-api');
  mkdirSync(old, { recursive: true });
  writeFileSync(path.join(old, 'index.js'), "exports.version = () => 'v1.4.10';");
  const refused = spawnSync(process.execPath, command, { encoding: 'utf8' });
  assert.match(refused.stderr, /v1.5.1 or later, found v1.4.10.*npm install @duckdb\/node-api@\d/s);
});

test('only the command sql has code that names DuckDB, so no node or worker loads it', () => {
  const bundle = path.join(projectRoot(), 'dist/bundle');
  const naming = readdirSync(bundle, { recursive: true, encoding: 'utf8' }).filter(
    (file) => file.endsWith('.js') && readFileSync(path.join(bundle, file), 'utf8').includes('"@duckdb/'),
  );
  assert.match(naming.join(), /^sql-command-\w+\.js$/);
});

test('a semicolon ends a statement only outside of quotes and comments', () => {
  const first = String.raw`SELECT ';''', "a;""", e'\';', '\', $$;$$, $x$ $$; $x$, a$b$ /* ; /* ; */ ; */ -- ;` + '\n';
  assert.deepEqual(statementsOf(`${first};; FROM t; -- end;\n/* */`), [first, '\n FROM t']);
  assert.deepEqual(statementsOf("SELECT 'open; FROM t"), ["SELECT 'open; FROM t"]);
});
