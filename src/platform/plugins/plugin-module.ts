// Finds the module of a plugin without running any of its code, so that a wrong name ends the start
// of the node and not a process that starts again and again.

import { readFileSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { CairnError } from '../../base/errors.ts';
import { packageFile } from '../../base/package-file.ts';
import type { PluginDefinition } from '../../ports/plugins.ts';
import { howToInstall, isInstalled } from '../process/optional-package.ts';

const MODELS = packageFile('dist/src/plugins/models/index.js');
const MODELS_RUNTIME = 'onnxruntime-web';
const PACKAGE = /^((?:@[^/]+\/)?[^/.@][^/]*)(\/.+)?$/;
/** The conditions of `exports` that hold for `import` in Node.js. */
const CONDITIONS: readonly string[] = ['node', 'import', 'module-sync', 'default'];

/**
 * Returns the URL of the module. A path is relative to `from`. A package is looked for from there,
 * and then beside Cairn, where a global one is. Throws CairnError 'configuration'.
 */
export function findPluginModule({ name, module }: PluginDefinition, from = process.cwd()): string {
  if (module === '') return modelsModule();
  let file: string | null;
  try {
    file = fileOf(module.startsWith('file:') ? fileURLToPath(module) : module, from);
  } catch (cause) {
    const [reason] = (cause as Error).message.split('\n');
    throw new CairnError('configuration', `plugin ${name}: ${module} can't be loaded: ${reason}`, { cause });
  }
  if (file !== null) return pathToFileURL(file).href;
  const asFile = `the file ${path.resolve(from, module)}`;
  const expected = PACKAGE.test(module) ? `${asFile} or an installed package ${module}` : asFile;
  throw new CairnError(
    'configuration',
    `plugin ${name}: cannot find ${expected}; check the path, or install the package`,
  );
}

function modelsModule(): string {
  if (isInstalled(MODELS_RUNTIME)) return MODELS.href;
  const problem = `the plugin models needs the package ${MODELS_RUNTIME}, which is not installed`;
  throw new CairnError('configuration', `${problem}. ${howToInstall(MODELS_RUNTIME)}`);
}

function fileOf(module: string, from: string): string | null {
  const asPath = path.resolve(from, module);
  if (isFile(asPath)) return asPath;
  const [, name, subpath = ''] = PACKAGE.exec(module) ?? [];
  if (name === undefined) return isFile(path.join(asPath, 'package.json')) ? entryOf(asPath, '', null) : null;
  const folder = packageFolder(name, from) ?? packageFolder(name, path.dirname(fileURLToPath(import.meta.url)));
  return folder === null ? null : entryOf(folder, subpath, module);
}

function packageFolder(name: string, from: string): string | null {
  const folder = path.join(from, 'node_modules', name);
  if (isFile(path.join(folder, 'package.json'))) return folder;
  return from === path.dirname(from) ? null : packageFolder(name, path.dirname(from));
}

/**
 * `import.meta.resolve` looks only from this file, and `require.resolve` does not see a package
 * that exports only for `import`. So `exports` is read here, and `require` does the rest.
 */
function entryOf(folder: string, subpath: string, specifier: string | null): string {
  const manifest = path.join(folder, 'package.json');
  const { exports } = JSON.parse(readFileSync(manifest, 'utf8').trimStart()) as { readonly exports?: unknown };
  const hasSubpaths = Object.keys(exports ?? {}).some((key) => key.startsWith('.'));
  const bySubpath = (hasSubpaths ? exports : { '.': exports }) as Readonly<Record<string, unknown>>;
  const target = targetOf(bySubpath[`.${subpath}`]);
  const { resolve } = createRequire(manifest);
  if (target !== null) return resolve(path.join(folder, target));
  return resolve(exports === undefined || specifier === null ? folder + subpath : specifier);
}

function targetOf(exported: unknown): string | null {
  if (typeof exported === 'string') return exported;
  if (typeof exported !== 'object' || exported === null) return null;
  const fitting = Object.entries(exported).filter(([key]) => Array.isArray(exported) || CONDITIONS.includes(key));
  return fitting.map(([, value]) => targetOf(value)).find((target) => target !== null) ?? null;
}

function isFile(file: string): boolean {
  return statSync(file, { throwIfNoEntry: false })?.isFile() === true;
}
