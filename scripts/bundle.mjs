// Joins the compiled modules of the `cairn` command and of its threads into few files, in
// dist/bundle. Node.js takes half a second of CPU time to load a node's modules one by one. Tests
// import the single modules; the commands, nodes and threads that they start are bundled. Called by
// prepare.mjs after each compilation.
import fs from 'node:fs';
import path from 'node:path';
import { build } from 'esbuild';

const root = path.dirname(import.meta.dirname);
const dist = path.join(root, 'dist');
const bundle = path.join(dist, 'bundle');

/** A module keeps its own URL, so it finds the files beside it as without the bundle. */
const urls = {
  name: 'urls',
  setup({ onLoad }) {
    onLoad({ filter: /\.js$/ }, async ({ path: file }) => {
      const text = await fs.promises.readFile(file, 'utf8');
      const own = `new URL(${JSON.stringify(path.relative(dist, file).replaceAll(path.sep, '/'))}, DIST).href`;
      return { contents: text.replaceAll('import.meta.url', own) };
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

const options = {
  absWorkingDir: root,
  outdir: bundle,
  outbase: dist,
  bundle: true,
  platform: 'node',
  target: 'node20.19',
  format: 'esm',
  // Some start threads from their own files, and the names of their error classes must stay.
  packages: 'external',
  banner: { js: "const DIST = import.meta.url.slice(0, import.meta.url.lastIndexOf('/bundle/') + 1);" },
};
const workers = fs.readdirSync(path.join(dist, 'workers')).filter((name) => name.endsWith('.js'));
fs.rmSync(bundle, { recursive: true, force: true });
await Promise.all([
  build({ ...options, entryPoints: ['dist/src/cli/program.js'], splitting: true, plugins: [urls] }),
  build({ ...options, entryPoints: workers.map((name) => `dist/workers/${name}`), plugins: [urls, usedModulesOnly] }),
]);
