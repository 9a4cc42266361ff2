// Builds the console: src/console/ becomes dist/console/, which a node reads at its start and serves
// at `/` on the management port. Called by prepare.mjs when the sources have changed.
//   index.html        names the script and the style sheet; a node never lets browsers keep it
//   NAME-HASH.js      and others, which browsers keep for ever
//   licenses.txt      of the packages that are part of the script
//   *.gz, *.br        the same files compressed, so that no node has to do it
import fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import zlib from 'node:zlib';
import { build } from 'esbuild';

const root = path.dirname(import.meta.dirname);
const SOURCES = 'src/console';
const ENTRY = `${SOURCES}/main.tsx`;
const OUTPUT = 'dist/console';
/** Images and fonts are compressed already. */
const COMPRESSED = /\.(?:html|js|css|svg|txt)$/;
const gzip = promisify(zlib.gzip);
const brotli = promisify(zlib.brotliCompress);

fs.rmSync(path.join(root, OUTPUT), { recursive: true, force: true });
const { metafile } = await build({
  absWorkingDir: root,
  entryPoints: [ENTRY],
  outdir: OUTPUT,
  publicPath: '/console',
  entryNames: '[name]-[hash]',
  chunkNames: '[name]-[hash]',
  assetNames: '[name]-[hash]',
  bundle: true,
  splitting: true,
  minify: true,
  platform: 'browser',
  target: ['chrome109', 'firefox115', 'safari16.4'],
  format: 'esm',
  define: { 'process.env.NODE_ENV': '"production"' },
  loader: { '.svg': 'file', '.png': 'file', '.woff2': 'file' },
  legalComments: 'none',
  metafile: true,
});

const [script, { cssBundle }] = Object.entries(metafile.outputs).find(([, { entryPoint }]) => entryPoint === ENTRY);
const styles = cssBundle === undefined ? '' : `<link rel="stylesheet" href="/console/${path.basename(cssBundle)}">`;
const tags = `${styles}<script type="module" src="/console/${path.basename(script)}"></script>`;
const page = fs.readFileSync(path.join(root, SOURCES, 'index.html'), 'utf8');
const place = /<script\b[^>]*\bsrc="[^"]*main\.tsx"[^>]*><\/script>/;
if (!place.test(page)) throw new Error(`${SOURCES}/index.html: expected a <script> with main.tsx, found none`);
fs.writeFileSync(path.join(root, OUTPUT, 'index.html'), page.replace(place, tags));

fs.writeFileSync(path.join(root, OUTPUT, 'licenses.txt'), licenses(Object.keys(metafile.inputs)));
await Promise.all(fs.readdirSync(path.join(root, OUTPUT)).map(compress));

function licenses(inputs) {
  const packages = inputs.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+(?=\/)/.exec(file) ?? []);
  return [...new Set(packages)].map(licenseOf).join('\n\n');
}

function licenseOf(folder) {
  const name = folder.slice(folder.lastIndexOf('node_modules/') + 'node_modules/'.length);
  const file = fs.readdirSync(path.join(root, folder)).find((each) => /^licen[cs]e/i.test(each));
  if (file === undefined) throw new Error(`${folder}: expected a file with the license of ${name}, found none`);
  return `${name}\n\n${fs.readFileSync(path.join(root, folder, file), 'utf8')}`;
}

async function compress(name) {
  if (!COMPRESSED.test(name)) return;
  const file = path.join(root, OUTPUT, name);
  const bytes = fs.readFileSync(file);
  const params = { [zlib.constants.BROTLI_PARAM_SIZE_HINT]: bytes.length };
  fs.writeFileSync(`${file}.gz`, await gzip(bytes, { level: 9 }));
  fs.writeFileSync(`${file}.br`, await brotli(bytes, { params }));
}
