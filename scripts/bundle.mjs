// Joins the compiled modules of the `cairn` command and of its threads into few files, in
// dist/bundle. Node.js takes half a second of CPU time to load a node's modules one by one. Tests
// import the single modules; the commands, nodes and threads that they start are bundled. Called by
// prepare.mjs after each compilation.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { build } from 'esbuild';
import { CLIENT_ENTRIES, writeCommonJs } from './commonjs.mjs';

const root = path.dirname(import.meta.dirname);
const dist = path.join(root, 'dist');
const bundle = path.join(dist, 'bundle');

const PLANTED_BUG = /\bbugPlanted\('[a-z0-9-]+'\)/g;
const MUTATIONS_IMPORT = /^import \{ bugPlanted \} from .*$/m;

/**
 * A module keeps its own URL, so it finds the files beside it as without the bundle. The module loses its planted bugs,
 * which only the simulator needs.
 */
const rewrittenModules = {
  name: 'rewritten modules',
  setup({ onLoad }) {
    onLoad({ filter: /\.js$/ }, async ({ path: file }) => {
      const text = await fs.promises.readFile(file, 'utf8');
      assert.doesNotMatch(text, /^export (let|var) /m, `${file} exports a variable, which the bundle would copy`);
      const own = `new URL(${JSON.stringify(path.relative(dist, file).replaceAll(path.sep, '/'))}, DIST).href`;
      const withoutBugs = text.replace(PLANTED_BUG, 'false').replace(MUTATIONS_IMPORT, '');
      return { contents: withoutBugs.replaceAll('import.meta.url', own) };
    });
  },
};

/** A thread takes only the modules whose exports it uses, and so loads none of the others' libraries. */
const usedModulesOnly = {
  name: 'used modules only',
  setup({ onResolve }) {
    onResolve({ filter: /^\.\.?\// }, ({ path: file, resolveDir }) => ({
      path: path.resolve(resolveDir, file),
      sideEffects: false,
    }));
  },
};

const IMPORT = /^import (?:([\w$*{][^";]*) from )?"[^"]+";\n/gm;
const EXPORTS = /^export \{([^}]*)\};\n$(?![^])/m;

/**
 * Puts the code of a bundled file into one function. V8 assumes that every `var`, function and
 * import at the top of a module may change, and esbuild turns each constant and class into a `var`.
 * Within a function V8 sees which names are never assigned, and compiles them as constants. Imports
 * and exports are copied once, so no module may export a variable. `output` is esbuild's account of
 * the file.
 */
function enclosed(text, output) {
  const imports = [...text.matchAll(IMPORT)];
  const statements = output.imports.filter(({ kind }) => kind === 'import-statement');
  assert.equal(imports.length, statements.length, 'each import of a bundled file is found, and nothing else');
  const imported = imports.flatMap(([, clause = '']) => namesIn(clause).map((words) => words.at(-1)));
  const [exports = '', list = ''] = EXPORTS.exec(text) ?? [];
  assert.equal(namesIn(list).length, output.exports.length, 'each export of a bundled file is found');
  const exported = new Set(namesIn(list).map(([name]) => name));
  for (const name of imported) exported.delete(name);
  const names = [...exported].join(', ');
  return [
    ...imports.map(([statement]) => statement),
    // The outer parentheses make V8 compile the function at once, instead of parsing it twice.
    `const { ${names} } = (function (${imported.join(', ')}) {\n`,
    text.slice(0, text.length - exports.length).replace(IMPORT, ''),
    `return { ${names} };\n})(${imported.join(', ')});\n`,
    exports,
  ].join('');
}

/** `a, { b as c }` has the names `[['a'], ['b', 'as', 'c']]`. */
function namesIn(clause) {
  return clause.split(',').flatMap((part) => (/[\w$]/.test(part) ? [part.match(/[\w$]+/g)] : []));
}

const options = {
  absWorkingDir: root,
  outdir: bundle,
  outbase: dist,
  bundle: true,
  write: false,
  // A planted bug leaves `false || …` behind.
  logOverride: { 'suspicious-logical-operator': 'silent' },
  metafile: true,
  // The code of each file runs in a function.
  supported: { 'top-level-await': false },
  platform: 'node',
  target: 'node20.19',
  format: 'esm',
  // Some start threads from their own files, and the names of their error classes must stay.
  packages: 'external',
  banner: { js: "const DIST = import.meta.url.slice(0, import.meta.url.lastIndexOf('/bundle/') + 1);" },
};
// A plugin imports the single modules of the client. Its process must use the same ones, so that
// both share the modules' classes and state.
const workers = fs
  .readdirSync(path.join(dist, 'workers'))
  .filter((name) => name.endsWith('.js') && !name.startsWith('plugin-'));
fs.rmSync(bundle, { recursive: true, force: true });
const results = await Promise.all([
  build({ ...options, entryPoints: ['dist/src/cli/program.js'], splitting: true, plugins: [rewrittenModules] }),
  build({
    ...options,
    entryPoints: workers.map((name) => `dist/workers/${name}`),
    plugins: [rewrittenModules, usedModulesOnly],
  }),
]);
for (const { outputFiles, metafile } of results) {
  for (const { path: file, text } of outputFiles) {
    fs.mkdirSync(path.dirname(file), { recursive: true });
    fs.writeFileSync(file, enclosed(text, metafile.outputs[path.relative(root, file).replaceAll(path.sep, '/')]));
  }
}

const manifest = JSON.parse(fs.readFileSync(path.join(root, 'package.json'), 'utf8'));
const entryFolder = path.join(root, path.dirname(manifest.exports['.'].require));
await writeCommonJs({ ...CLIENT_ENTRIES, plugin: 'dist/src/plugins/runtime/index' }, entryFolder);
