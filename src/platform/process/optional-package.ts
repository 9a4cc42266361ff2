// DuckDB and the ONNX runtime are large, and few users need them, so npm does not install them with Cairn.
// Node.js looks for them from the folder of Cairn, and not from the current one. So the command that installs
// one depends on how Cairn was installed.
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { packageFile } from '../../base/package-file.ts';

const ROOT = path.resolve(fileURLToPath(packageFile('.')));

/** Tells whether Cairn's own code can import the package, without loading it. */
export function isInstalled(name: string): boolean {
  // `require` also looks in NODE_PATH and in the home directory, but `import` does not.
  for (let folder = ROOT; ; folder = path.dirname(folder)) {
    if (existsSync(path.join(folder, 'node_modules', name, 'package.json'))) return true;
    if (folder === path.dirname(folder)) return false;
  }
}

/** Returns a sentence, and the commands that install the version that Cairn is tested with. */
export function howToInstall(name: string): string {
  const { devDependencies } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as {
    readonly devDependencies?: Readonly<Record<string, string>>;
  };
  const wanted = `${name}@${devDependencies?.[name] ?? 'latest'}`;
  return [
    'Install it in the same way as Cairn:',
    `  globally:      npm install --global ${wanted}`,
    `  in a project:  npm install ${wanted}`,
    `  in a clone:    npm run build -- --with ${name}`,
    `  with npx:      add --package=${wanted}`,
  ].join('\n');
}
