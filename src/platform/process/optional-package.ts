// DuckDB and the ONNX runtime are large, and few users need them, so npm does not install them with Cairn.
// Node.js looks for them from the folder of Cairn, and not from the current one. So the command that installs
// one depends on how Cairn was installed.
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { shellWord } from '../../base/shell-word.js';

const ROOT = path.resolve(fileURLToPath(new URL('../../../..', import.meta.url)));

/** Tells whether Cairn's own code can import the package, without loading it. */
export function isInstalled(name: string): boolean {
  // `require` also looks in NODE_PATH and in the home directory, but `import` does not.
  for (let folder = ROOT; ; folder = path.dirname(folder)) {
    if (existsSync(path.join(folder, 'node_modules', name, 'package.json'))) return true;
    if (folder === path.dirname(folder)) return false;
  }
}

/** Returns a sentence and, on a line of its own, the command that installs the version that Cairn is tested with. */
export function howToInstall(name: string): string {
  const { devDependencies } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as {
    readonly devDependencies?: Readonly<Record<string, string>>;
  };
  return installRemedy(ROOT, name, devDependencies?.[name] ?? 'latest');
}

/** `root` is the folder of Cairn. */
export function installRemedy(root: string, name: string, version: string): string {
  const wanted = `${name}@${version}`;
  const folders = root.split(path.sep);
  const modules = folders.indexOf('node_modules');
  if (modules === -1) return `Install it in this clone:\n  cd ${shellWord(root)} && npm run build -- --with ${name}`;
  if (folders.includes('_npx')) {
    const command = `npx --package=${wanted} --package=<git URL or file of Cairn> --allow-git=all cairn ...`;
    return `Let npx install it beside Cairn:\n  ${command}`;
  }
  const owner = folders.slice(0, modules).join(path.sep) || path.sep;
  if (existsSync(path.join(owner, 'package.json'))) {
    return `Install it in the project that has Cairn:\n  cd ${shellWord(owner)} && npm install ${wanted}`;
  }
  // Global packages are in PREFIX/lib/node_modules. The npm on the PATH may have another prefix, as under sudo or nvm.
  const prefix = path.basename(owner) === 'lib' ? ` --prefix ${shellWord(path.dirname(owner))}` : '';
  return `Install it beside Cairn:\n  npm install --global${prefix} ${wanted}`;
}
