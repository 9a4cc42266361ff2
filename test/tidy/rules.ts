import path from 'node:path';
import { importsOf } from './imports.ts';
import type { Import } from './imports.ts';
import { LAYERS } from './layers.ts';
import { lineOf, scan } from './scan.ts';
import type { SourceTree } from './source-tree.ts';

// Each rule takes the sources and returns one sentence for each violation.

/** The folders that are not in the table of layers, each with the layers that it may import. */
const LAYERS_SEEN: Readonly<Record<string, readonly string[]>> = {
  platform: [
    'platform',
    'storage/engine',
    'storage/log',
    'storage/lsm',
    'encoding/import',
    'encoding/codec',
    'ports',
    'base',
  ],
  workers: [
    'workers',
    'platform',
    'plugins/runtime',
    'client',
    'streams/backup',
    'database/splits',
    'database/indexes',
    'database/queries',
    'database/reads',
    'storage/engine',
    'storage/log',
    'storage/lsm',
    'encoding/json',
    'encoding/codec',
    'ports',
    'base',
  ],
};
/** The layers that may use the client. The layers of a node may not. */
const CLIENT_USERS: ReadonlySet<string> = new Set(['cli', 'testing', 'plugins/models', 'plugins/runtime']);
/** A mirror connects to the client port of its source, so it shares the client's connection, and nothing else. */
const CLIENT_CONNECTION = /^src\/client\/connection\/(?:channel|first-channel|learned-channel)\.ts$/;

/** The console, and the folders that it shares with the command. scripts/prepare.mjs lists them too. */
const BROWSER_CODE = /^src\/(?:console|client\/management|encoding\/(?:import|text))\//;

/** The composition roots: where the real ports are chosen. */
const PLATFORM_IMPORTERS = [
  /^src\/main\.ts$/,
  /^src\/client\/(?:index|keyv)\.ts$/,
  /^src\/(?:cli|testing)\//,
  /^src\/server\/config\/config-file\.ts$/,
  /^src\/platform\//,
  /^workers\//,
];

/**
 * The layer of a module: its folder in the table of layers or else below src/,
 * `main` for src/main.ts, else the top folder.
 */
export function layerOf(file: string): string {
  const parts = file.split('/');
  if (parts[0] !== 'src') return parts[0] ?? '';
  const second = parts[1] ?? '';
  const inGroup = `${second}/${parts[2]}`;
  if (rankOf(inGroup) !== -1) return inGroup;
  return parts.length === 2 ? second.replace(/\.ts$/, '') : second;
}

/**
 * Imports that point upward, sideways, at platform/ from below, or from src/ into tests and
 * benches.
 */
export function arrowViolations(tree: SourceTree): string[] {
  return importsOf(tree).flatMap((entry) => {
    const reason = arrowViolation(entry);
    return reason === null ? [] : [`${entry.from}:${entry.line} imports ${entry.target ?? entry.specifier}: ${reason}`];
  });
}

function arrowViolation({ from, target, kind, isTypeOnly }: Import): string | null {
  if (target === null || kind === 'path') return null;
  const [importer, imported] = [layerOf(from), layerOf(target)];
  if (importer === 'test') return null;
  if (imported === 'test') return 'only tests import from test/';
  if (importer === 'sim' || importer === 'bench') return null;
  if (imported === 'sim') return 'only tests and benchmarks import from sim/';
  if (imported === 'bench') return 'only benchmarks and tests import from bench/';
  if (imported === 'workers' && importer !== 'workers')
    return 'workers/ holds entry points, started by path and never imported';
  if (imported === 'platform') {
    return PLATFORM_IMPORTERS.some((pattern) => pattern.test(from))
      ? null
      : 'platform/ is imported by composition roots only';
  }
  if (BROWSER_CODE.test(from) && !BROWSER_CODE.test(target) && !isTypeOnly) {
    return 'code for browsers may import only types from folders that browsers do not run';
  }
  if (importer === 'console') return null;
  if (imported === 'console') return 'only a browser can run the console';
  const seen = LAYERS_SEEN[importer];
  if (seen !== undefined)
    return seen.includes(imported) ? null : `${importer} may import ${seen.join(', ')}, not ${imported}`;
  const [above, below] = [rankOf(importer), rankOf(imported)];
  if (above === -1) return `${importer} is in no layer`;
  if (below === -1) return `${imported} is in no layer`;
  if (importer === imported) return null;
  if (below < above) return `${importer} lies below ${imported}, and imports point downward`;
  if (below === above) return `${importer} and ${imported} are siblings`;
  if (imported !== 'client' || CLIENT_USERS.has(importer)) return null;
  return importer === 'streams/mirror' && CLIENT_CONNECTION.test(target) ? null : `${importer} may not use the client`;
}

/** The compiler and the build accept `./x.js` for `./x.ts`, but Node.js does not when a test imports the source. */
export function importsOfBuiltNames(tree: SourceTree): string[] {
  return importsOf(tree)
    .filter(({ kind, specifier, target }) => kind === 'import' && target !== null && specifier.endsWith('.js'))
    .map(({ from, line, specifier, target }) => `${from}:${line} imports ${specifier}: name the source, ${target}`);
}

function rankOf(layer: string): number {
  return LAYERS.findIndex((row) => row.includes(layer));
}

const ENTRIES = [
  /^src\/main\.ts$/,
  /^src\/cli\/cairn\.ts$/,
  /^src\/client\/(?:index|keyv|unstorage)\.ts$/,
  /^src\/plugins\/[^/]+\/index\.ts$/,
  /^src\/testing\/(?:index|throwaway-node)\.ts$/,
  /^workers\/[^/]+\.ts$/,
  /^src\/console\/main\.tsx$/,
];
const BENCH_ENTRIES = [/^bench\/main\.ts$/, /^bench\/micro\/[^/]+\.ts$/];
const TEST_ENTRIES = [
  /^test\/.*\.test\.ts$/,
  /^test\/(?:install|kubernetes|overload|upgrade)\/main\.ts$/,
  /^test\/docs\/pictures\.ts$/,
];

/**
 * Modules that nobody reaches. What ships must be reached from what ships: a test or a benchmark
 * keeps no module of src/ alive. Helpers of tests and benchmarks must be reached from a test or a
 * benchmark.
 */
export function deadModules(tree: SourceTree): string[] {
  const imports = importsOf(tree);
  // The simulator is published too (`cairn sim`), as a test that users can run: it keeps no module
  // of src/ alive.
  const own = imports.filter(({ target }) => target?.startsWith('sim/') !== true);
  const shipped = reach(tree, own, ENTRIES);
  const measured = reach(tree, imports, [...ENTRIES, ...BENCH_ENTRIES, ...TEST_ENTRIES]);
  return [...tree.keys()].flatMap((file) => {
    // Declares the types of a package that has none; nobody imports it by its path.
    if (file.endsWith('.d.ts')) return [];
    const ships = file.startsWith('src/') || file.startsWith('workers/');
    if (ships) return shipped.has(file) ? [] : [`${file} is reached from no entry point of the product`];
    return measured.has(file) ? [] : [`${file} is reached from no test and no benchmark`];
  });
}

function reach(tree: SourceTree, imports: readonly Import[], entries: readonly RegExp[]): Set<string> {
  const targets = new Map<string, string[]>();
  for (const { from, target } of imports) {
    if (target === null) continue;
    const known = targets.get(from);
    if (known === undefined) targets.set(from, [target]);
    else known.push(target);
  }
  const reached = new Set([...tree.keys()].filter((file) => entries.some((entry) => entry.test(file))));
  for (const file of reached) for (const target of targets.get(file) ?? []) reached.add(target);
  return reached;
}

const BANNED_CODE: readonly (readonly [RegExp, string])[] = [
  [/\bDate\s*\.\s*now\b/g, 'Date.now (use the Clock port)'],
  [/\bnew\s+Date\s*\(\s*\)/g, 'new Date() (use the Clock port)'],
  [/\bperformance\s*\.\s*now\b/g, 'performance.now (use the Clock port)'],
  [/\bprocess\s*\.\s*hrtime\b/g, 'process.hrtime (use the Clock port)'],
  [/\bMath\s*\.\s*random\b/g, 'Math.random (use the Random port)'],
  [/\b(?:randomBytes|randomUUID|randomInt|randomFillSync|getRandomValues)\b/g, 'random bytes (use the Random port)'],
  [/(?<![.\w$])(?:globalThis\s*\.\s*)?(?:setTimeout|setInterval|setImmediate)\b/g, 'timers (use the Clock port)'],
  [/\bimport\s*\.\s*meta\s*\.\s*main\b/g, 'import.meta.main (entry points only)'],
];
const BANNED_MODULES = (
  'fs fs/promises net tls dgram http http2 https child_process cluster ' +
  'worker_threads timers timers/promises perf_hooks'
).split(' ');

/** The few places below platform/ that meet the system themselves, and what they may use. */
const ALLOWED: readonly { readonly files: RegExp; readonly modules: readonly string[] | 'all' }[] = [
  { files: /^src\/platform\//, modules: 'all' },
  { files: /^src\/(?:cli|testing)\//, modules: 'all' },
  { files: /^src\/main\.ts$/, modules: 'all' },
  // Like a user's plugin, they get no ports. Each has a test of its imports.
  { files: /^src\/plugins\/models\//, modules: 'all' },
  // Runs in browsers: the simulator never sees it, and esbuild finds none of these modules.
  { files: /^src\/console\//, modules: 'all' },
  // It tells threads where the native libraries are, and starts no thread.
  { files: /^src\/base\/native-module\.ts$/, modules: ['worker_threads'] },
  // They read the file that --config names and look at the paths of the options, once, before anything runs.
  { files: /^src\/server\/config\/(?:config-file|earlier-reading|parsers)\.ts$/, modules: ['fs'] },
];

/**
 * Clocks, timers, randomness and I/O used directly where a port must be: the simulator would not
 * see them.
 */
export function bannedUses(tree: SourceTree): string[] {
  const imports = importsOf(tree);
  return [...tree].flatMap(([file, source]) => {
    if (!file.startsWith('src/')) return [];
    const allowed = ALLOWED.find(({ files }) => files.test(file))?.modules ?? [];
    if (allowed === 'all') return [];
    const { code } = scan(source);
    const uses = BANNED_CODE.flatMap(([pattern, name]) =>
      [...code.matchAll(pattern)].map((match) => `${file}:${lineOf(code, match.index)} uses ${name}`),
    );
    const modules = imports
      .filter(({ from, specifier }) => from === file && isBannedModule(specifier, allowed))
      .map(({ line, specifier }) => `${file}:${line} imports ${specifier} (use a port)`);
    return [...uses, ...modules];
  });
}

function isBannedModule(specifier: string, allowed: readonly string[]): boolean {
  const name = specifier.replace(/^node:/, '');
  return BANNED_MODULES.includes(name) && !allowed.includes(name);
}

const CLIENT_ENTRIES = [/^src\/client\/(?:index|keyv|unstorage)\.ts$/, /^src\/plugins\/runtime\/index\.ts$/];
const USING = /\busing\s+\w+\s*(?:=|of\b)/g;
/** The `lib` of the console's tsconfig.json admits these, but the oldest browsers of scripts/console.mjs lack them. */
const NEWER_THAN_BROWSERS = /\b(?:Promise\.withResolvers|(?:Object|Map)\.groupBy)\b/g;

/** Users pass the client through bundlers and Jest, whose parsers may not know `using`. Browsers load the console. */
export function unportableUses(tree: SourceTree): string[] {
  const imports = importsOf(tree).filter(({ kind, isTypeOnly }) => kind === 'import' && !isTypeOnly);
  const client = reach(tree, imports, CLIENT_ENTRIES);
  return [...tree].flatMap(([file, source]) => {
    const isForBrowsers = BROWSER_CODE.test(file);
    if (!isForBrowsers && !client.has(file)) return [];
    const { code } = scan(source);
    return [...code.matchAll(USING), ...(isForBrowsers ? code.matchAll(NEWER_THAN_BROWSERS) : [])].map(
      (match) => `${file}:${lineOf(code, match.index)} has "${match[0]}", which bundlers or browsers may lack`,
    );
  });
}

const VAGUE_NAMES = /(?:^|-)(?:utils?|helpers?|managers?|misc|common|stuff|wishes|caretaker|news)(?:-|\.|$)/;

/** File and folder names that are not kebab-case or say nothing. */
export function badNames(tree: SourceTree): string[] {
  return [...tree.keys()].flatMap((file) => {
    const parts = file.split('/');
    const crooked = parts.find((part) => !/^[a-z0-9]+(?:-[a-z0-9]+)*(?:\.[a-z0-9-]+)*$/.test(part));
    if (crooked !== undefined) return [`${file}: "${crooked}" is not kebab-case`];
    const vague = parts.find((part) => VAGUE_NAMES.test(part));
    return vague === undefined ? [] : [`${file}: "${vague}" does not say what it holds`];
  });
}

/** Tests that run alone or not at all. */
export function unevenTests(tree: SourceTree): string[] {
  return [...tree].flatMap(([file, source]) => {
    if (!file.startsWith('test/')) return [];
    const { code } = scan(source);
    return [...code.matchAll(/\b(?:test|it|describe)\s*\.\s*(only|skip|todo)\b/g)].map(
      (match) => `${file}:${lineOf(code, match.index)} has a test marked ${match[1] ?? ''}`,
    );
  });
}

const TOP_LEVEL = new Set(
  (
    'package.json package-lock.json tsconfig.json Dockerfile README.md CHANGELOG.md CONTRIBUTING.md LICENSE ' +
    'SECURITY.md compose.yaml bin src workers sim proto bench test deploy docs scripts'
  ).split(' '),
);

/** Entries of the top folder that do not belong there. `gitignore` names what documented commands leave behind. */
export function strayTopLevel(entries: readonly string[], gitignore: string): string[] {
  const ignored = gitignore.split('\n').map((line) => line.replaceAll(/^\/|\/$/g, ''));
  return entries
    .map((entry) => path.posix.basename(entry))
    .filter((entry) => !entry.startsWith('.') && !TOP_LEVEL.has(entry))
    .filter((entry) => !ignored.some((pattern) => path.posix.matchesGlob(entry, pattern)))
    .map((entry) => `${entry} does not belong into the top folder`);
}

/** These modules are imported as a namespace, so a use such as `calls.logIn` is unambiguous. */
const NAMESPACES = new Set(['src/client/management/calls.ts', 'src/client/catalog.ts']);
/** Captures the name, and the rest of the line after a constant's `=`. */
const EXPORTED_VALUE = /^export (?:const (\w+)[^=]*=(.*)$|(?:async |abstract )?(?:function\*?|class|let) (\w+))/gm;

/**
 * A reader who knows an exported constant, function or class must not meet its name with another value. A copy of a
 * one-line constant is allowed, because the console and the client cannot import from every folder.
 */
export function ambiguousExports(tree: SourceTree): string[] {
  const violations: string[] = [];
  const seen = new Map<string, { readonly file: string; readonly value: string }>();
  for (const [file, source] of tree) {
    if (!file.startsWith('src/') || NAMESPACES.has(file)) continue;
    for (const match of source.matchAll(EXPORTED_VALUE)) {
      const [name, value] = [match[1] ?? match[3]!, match[2] ?? ''];
      const first = seen.get(name);
      if (first === undefined) seen.set(name, { file, value });
      else if (first.file !== file && (first.value !== value || !value.endsWith(';'))) {
        violations.push(`${first.file} and ${file} export ${name} with different values; rename one`);
      }
    }
  }
  return violations;
}
