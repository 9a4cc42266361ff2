// Brings a checkout to the state "installed and built", doing only what is missing. Needs nothing
// but Node and npm, so it runs on a fresh clone, before `npm ci`.
//   node scripts/prepare.mjs [--with PACKAGE]...
// Four steps, each skipped when its inputs have not changed:
//   1. install: node_modules holds exactly what package-lock.json names, perhaps without the large packages
//   2. generate: src/encoding/codec/generated/ from proto/*.proto
//   3. build: dist/ from the sources (compile.mjs), then the command and its threads in few files (bundle.mjs)
//   4. console: dist/console/ from src/console/ (console.mjs)
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

export const root = path.dirname(path.dirname(fileURLToPath(import.meta.url)));

/** The benchmarks are built, so that the time of a process that they start has no stripping of types in it. */
export const BUILT_FOLDERS = ['src', 'workers', 'sim', 'bench'];
const GENERATED = 'src/encoding/codec/generated';
const STAMP = 'dist/.stamp';
/**
 * What programs import (`exports` in package.json). In a package that npm made without a build, no code of ours runs
 * before an import fails. The error of Node.js or of a bundler shows this name, so the name gives the remedy.
 */
const ENTRIES = 'dist/if-missing-reinstall-with-npm-scripts-on';
/** Code for browsers. */
const CONSOLE = 'src/console';
/** All folders whose code the console may import. */
const CONSOLE_INPUTS = [CONSOLE, 'src/client/management', 'src/encoding/import', 'src/encoding/text'];
const CONSOLE_STAMP = 'dist/.console-stamp';
/** Has the id of the process that is at work here. */
const LOCK = '.build/lock';
/** Only `cairn sql` needs it. */
export const DUCKDB = '@duckdb/node-api';
/** Only the plugin `models` needs it. */
export const ONNX_RUNTIME = 'onnxruntime-web';
/** Only the test of the OpenAPI description needs them. oazapfts brings its own TypeScript compiler. */
export const CLIENT_GENERATORS = ['oazapfts', 'openapi-typescript', 'openapi-fetch'];
/** `npm ci` installs them. `prepare` installs one only when it is asked to, and keeps it from then on. */
const LARGE_PACKAGES = [DUCKDB, ONNX_RUNTIME, ...CLIENT_GENERATORS];
/** An optional dependency, which npm downloads from UWS_HOST. */
const UWS = 'uWebSockets.js';
const UWS_HOST = 'codeload.github.com';
const UWS_HOST_TIMEOUT_MS = 5000;
const LOOK_MS = 100;
const LONGEST_MS = 600_000;

/**
 * Installs, generates and builds what is missing. `wanted` names the large packages that the caller
 * needs. Ends the process with a clear message when a step fails.
 */
export function prepare(wanted = []) {
  checkNode();
  ifWritable(lock);
  installMissing(wanted);
  generate();
  build();
  buildConsole();
  ifWritable(linkCommand);
  ifWritable(unlock);
}

/** Does only the first step of `prepare`. */
export function prepareDependencies() {
  checkNode();
  ifWritable(lock);
  installMissing([]);
  ifWritable(unlock);
}

function installMissing(wanted) {
  const leftOut = LARGE_PACKAGES.filter((name) => !wanted.includes(name) && !isPresent(name));
  if (!installed()) install(leftOut);
  else add(wanted, leftOut);
}

// A user who may only read the folder can run what another one has built.
function ifWritable(work) {
  try {
    work();
  } catch (error) {
    if (!['EACCES', 'EPERM', 'EROFS'].includes(error.code)) throw error;
  }
}

/** Waits while another command, such as `npm start` beside `npm test`, builds the same folder. */
function lock() {
  fs.mkdirSync(path.dirname(path.join(root, LOCK)), { recursive: true });
  for (let isFirst = true; ; isFirst = false) {
    try {
      fs.writeFileSync(path.join(root, LOCK), String(process.pid), { flag: 'wx' });
      process.once('exit', unlock);
      return;
    } catch (error) {
      if (error.code !== 'EEXIST') throw error;
    }
    const other = Number(readLock());
    // Right after it was made it has no id yet. After a restart of the machine, another process may have the id.
    const isLeft = other === 0 ? ageMs(LOCK) > 10 * LOOK_MS : !isRunning(other) || ageMs(LOCK) > LONGEST_MS;
    if (isLeft) {
      fs.rmSync(path.join(root, LOCK), { force: true });
      continue;
    }
    if (isFirst) say(`waiting for another command that installs or builds here (process ${other || 'unknown'})`);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LOOK_MS);
  }
}

/** '' if there is none any more. */
function readLock() {
  try {
    return fs.readFileSync(path.join(root, LOCK), 'utf8');
  } catch (error) {
    if (error.code === 'ENOENT') return '';
    throw error;
  }
}

function ageMs(file) {
  const modifiedMs = modified(file);
  // The other command has just ended.
  return modifiedMs === 0 ? 0 : Date.now() - modifiedMs;
}

function isRunning(id) {
  try {
    process.kill(id, 0);
    return true;
  } catch (error) {
    return error.code === 'EPERM';
  }
}

function unlock() {
  process.removeListener('exit', unlock);
  fs.rmSync(path.join(root, LOCK), { force: true });
}

function checkNode() {
  if (Number.parseInt(process.versions.node) < 26) fail(`Cairn needs Node.js 26 or newer; this is ${process.version}.`);
}

// npm records what it installed in node_modules/.package-lock.json. Optional packages for other
// platforms are absent there.
function installed() {
  const wanted = readJson('package-lock.json')?.packages;
  const present = readJson('node_modules/.package-lock.json')?.packages;
  if (wanted === undefined) fail('package-lock.json is missing or not readable.');
  if (present === undefined) return false;
  const needed = neededFolders(wanted, LARGE_PACKAGES);
  for (const [name, entry] of Object.entries(wanted)) {
    if (name === '') continue;
    const found = present[name];
    const mayBeAbsent = entry.optional || !needed.has(name);
    if (found === undefined ? !mayBeAbsent : !isSamePackage(found, entry)) return false;
  }
  return true;
}

/** A package from git is known by its commit, and any other by its checksum. */
function isSamePackage(found, entry) {
  const identity = entry.resolved?.startsWith('git+') ? 'resolved' : 'integrity';
  return found.version === entry.version && found[identity] === entry[identity];
}

/** The folders of the lock file that the checkout needs, directly or not, if it does without the packages `leftOut`. */
export function neededFolders(packages, leftOut) {
  const needed = new Set(['']);
  // The loop also visits what it adds.
  for (const folder of needed) {
    const { dependencies, devDependencies, optionalDependencies, peerDependencies } = packages[folder];
    for (const name of Object.keys({
      ...dependencies,
      ...devDependencies,
      ...optionalDependencies,
      ...peerDependencies,
    })) {
      const found = leftOut.includes(name) ? undefined : resolveFolder(packages, folder, name);
      if (found !== undefined) needed.add(found);
    }
  }
  return needed;
}

/** Looks for a package as Node.js does: in the node_modules of `from`, then in those above it. */
function resolveFolder(packages, from, name) {
  const folder = path.posix.join(from, 'node_modules', name);
  if (folder in packages) return folder;
  if (from === '') return undefined;
  return resolveFolder(packages, from.slice(0, Math.max(0, from.lastIndexOf('/node_modules/'))), name);
}

// npm writes its record last, so a package whose install was interrupted is not in it.
function isPresent(name) {
  const folder = `node_modules/${name}`;
  const isRecorded = readJson('node_modules/.package-lock.json')?.packages[folder] !== undefined;
  return isRecorded && fs.existsSync(path.join(root, folder, 'package.json'));
}

function install(leftOut) {
  say('installing dependencies');
  // Only `npm ci` refuses a lock file that lacks a dependency. The other commands take it from the registry.
  if (leftOut.length > 0)
    npm(['ci', '--no-audit'], 'The dependencies could not be checked against package-lock.json.', true);
  const modules = path.join(root, 'node_modules');
  // As for `npm ci`, nothing stays of an install that was interrupted. The folder itself may be a mount point.
  for (const name of fs.existsSync(modules) ? fs.readdirSync(modules) : []) {
    fs.rmSync(path.join(modules, name), { recursive: true, force: true });
  }
  npm(leftOut.length === 0 ? ['ci'] : allBut(leftOut), 'The dependencies could not be installed.');
}

/** Adds large packages. The other packages stay, since a node may be running from here. */
function add(wanted, leftOut) {
  const absent = wanted.filter((name) => !isPresent(name));
  if (absent.length === 0) return;
  say(`installing ${absent.join(' and ')}`);
  // npm would take the rest of an interrupted install for a whole package.
  const { packages } = readJson('package-lock.json');
  const kept = neededFolders(packages, [...absent, ...leftOut]);
  for (const folder of neededFolders(packages, leftOut)) {
    if (!kept.has(folder)) fs.rmSync(path.join(root, folder), { recursive: true, force: true });
  }
  npm(allBut(leftOut), `${absent.join(' and ')} could not be installed.`);
}

// `npm ci` can't leave out a package. Without saving, `uninstall` installs all the others of the lock file.
function allBut(leftOut) {
  return [leftOut.length === 0 ? 'install' : 'uninstall', '--no-save', ...leftOut];
}

function npm(command, sentence, isDryRun = false) {
  // An npm that runs this script hands its own settings down, as those of `npm install --global --omit=dev`.
  const here = ['--global=false', '--location=project', `--dry-run=${isDryRun}`, '--include=dev', '--include=optional'];
  const args = [...command, '--ignore-scripts', '--package-lock=true', ...here, '--loglevel=error'];
  if (!isDryRun && !isPresent(UWS) && !uwsHostAnswers()) {
    say(`${UWS_HOST} cannot be reached, so ${UWS} is left out; \`npm ci\` tries again`);
    args.push('--allow-git=none');
  }
  // A dry run lists every package.
  run('npm', args, sentence, isDryRun ? 'ignore' : 2);
}

// Behind a firewall that drops packets, the download would fail only after minutes. The request is made by npm, so that
// its proxy settings apply. The host is no registry, so any HTTP status counts as an answer.
function uwsHostAnswers() {
  const args = ['ping', `--registry=https://${UWS_HOST}`, '--fetch-retries=0', '--update-notifier=false', '--json'];
  // On a busy machine, npm alone takes seconds to start.
  const startMs = Date.now();
  spawnSync('npm', ['--version']);
  const timeout = UWS_HOST_TIMEOUT_MS + 4 * (Date.now() - startMs);
  const options = { cwd: root, encoding: 'utf8', timeout, killSignal: 'SIGKILL' };
  const { status, stdout } = spawnSync('npm', args, options);
  return status === 0 || /"code": "E\d{3}"/.test(stdout);
}

function generate() {
  const protos = list('proto', (name) => name.endsWith('.proto'));
  const newest = Math.max(...['proto/generate.mjs', ...protos].map(modified));
  const outputs = protos.flatMap((proto) => {
    const name = path.basename(proto, '.proto');
    const endings = name === 'etcd' ? ['.cjs', '-schema.cjs'] : ['.js', '.d.ts'];
    return endings.map((ending) => `${GENERATED}/${name}${ending}`);
  });
  if (outputs.every((file) => modified(file) >= newest)) return;
  say('generating code from proto/');
  run(process.execPath, ['proto/generate.mjs'], 'The .proto files could not be compiled.');
}

/** The files that become single modules of dist/. */
export function builtSources() {
  const files = BUILT_FOLDERS.flatMap((folder) => list(folder, () => true));
  return files.filter(
    (file) => file.startsWith(GENERATED) || (file.endsWith('.ts') && !file.startsWith(`${CONSOLE}/`)),
  );
}

function build() {
  const scripts = ['prepare', 'compile', 'bundle', 'commonjs'].map((name) => `scripts/${name}.mjs`);
  const settings = ['tsconfig.json', 'scripts/tsconfig.entries.json', 'package-lock.json'];
  const stamp = fingerprint([...builtSources(), ...scripts, ...settings]);
  if (readText(STAMP) === stamp) return;
  say('building');
  fs.rmSync(path.join(root, STAMP), { force: true });
  run(process.execPath, ['scripts/compile.mjs'], 'The build failed.');
  run(process.execPath, ['scripts/bundle.mjs'], 'The command could not be bundled.');
  writeEntries();
  // An executable bit, since `linkCommand` and the image link the command straight to this file.
  const command = path.join(root, 'dist/src/cli/cairn.js');
  if (fs.existsSync(command)) fs.chmodSync(command, 0o755);
  fs.writeFileSync(path.join(root, STAMP), stamp);
}

function writeEntries() {
  fs.mkdirSync(path.join(root, ENTRIES), { recursive: true });
  const write = (name, text) => fs.writeFileSync(path.join(root, ENTRIES, name), text);
  write('client.js', "export * from '../src/client/index.js';\n");
  write('plugin.js', "export * from '../src/plugins/runtime/index.js';\n");
  write('keyv.js', "export * from '../src/client/keyv.js';\n");
  const driver = "from '../src/client/unstorage.js';\n";
  write('unstorage.js', `export * ${driver}export { default } ${driver}`);
}

function buildConsole() {
  const sources = CONSOLE_INPUTS.flatMap((folder) => list(folder, () => true));
  const stamp = fingerprint([...sources, 'package-lock.json', 'scripts/console.mjs']);
  if (readText(CONSOLE_STAMP) === stamp) return;
  say('building the console');
  fs.rmSync(path.join(root, CONSOLE_STAMP), { force: true });
  run(process.execPath, ['scripts/console.mjs'], 'The console could not be built.');
  fs.writeFileSync(path.join(root, CONSOLE_STAMP), stamp);
}

// npm makes no link for the package itself. Without one, npx looks elsewhere, and npm 11 remembers for good what it
// found before the first build.
function linkCommand() {
  const link = path.join(root, 'node_modules/.bin/cairn');
  if (fs.existsSync(link)) return;
  fs.rmSync(link, { force: true });
  fs.symlinkSync('../../dist/src/cli/cairn.js', link);
}

// Name, size and time of change of each input: a few milliseconds for the whole tree, where
// contents would need every byte.
function fingerprint(files) {
  const hash = createHash('sha256');
  for (const file of files.toSorted(byName)) {
    const stat = fs.statSync(path.join(root, file));
    hash.update(`${file}\0${stat.size}\0${stat.mtimeMs}\n`);
  }
  return hash.digest('hex');
}

/** The files below a folder that `wanted` accepts by name, as paths from the root. */
export function list(folder, wanted) {
  const files = [];
  const visit = (directory) => {
    let entries;
    try {
      entries = fs.readdirSync(path.join(root, directory), { withFileTypes: true });
    } catch (error) {
      if (error.code === 'ENOENT') return;
      throw error;
    }
    for (const entry of entries) {
      const name = `${directory}/${entry.name}`;
      if (entry.isDirectory()) visit(name);
      else if (wanted(entry.name)) files.push(name);
    }
  };
  visit(folder);
  return files.toSorted(byName);
}

function byName(a, b) {
  return a < b ? -1 : a > b ? 1 : 0;
}

function run(command, args, sentence, output = 2) {
  const { status, error } = spawnSync(command, args, { cwd: root, stdio: ['ignore', output, 2] });
  if (status === 0) return;
  fail(`${sentence} ${command} ${args[0]}: ${error?.message ?? `exit code ${status}`}.`);
}

function modified(file) {
  return fs.statSync(path.join(root, file), { throwIfNoEntry: false })?.mtimeMs ?? 0;
}

function readText(file) {
  const full = path.join(root, file);
  return fs.existsSync(full) ? fs.readFileSync(full, 'utf8') : undefined;
}

function readJson(file) {
  const text = readText(file);
  return text === undefined ? undefined : JSON.parse(text);
}

function say(what) {
  process.stderr.write(`cairn: ${what}\n`);
}

function fail(sentence) {
  process.stderr.write(`cairn: ${sentence}\n`);
  process.exit(1);
}

/** The packages of `npm run build -- --with PACKAGE`. */
function packagesIn(args) {
  const words = args.flatMap((word) => (word.startsWith('--with=') ? ['--with', word.slice('--with='.length)] : word));
  const fits = (word, i) => (i % 2 === 0 ? word === '--with' : LARGE_PACKAGES.includes(word));
  if (words.length % 2 === 0 && words.every(fits)) return words.filter((_, i) => i % 2 === 1);
  const expected = LARGE_PACKAGES.map((name) => `\`npm run build -- --with ${name}\``).join(' or ');
  return fail(`expected ${expected}, found ${JSON.stringify(args.join(' '))}.`);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) prepare(packagesIn(process.argv.slice(2)));
