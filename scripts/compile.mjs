// Writes the single modules of dist/, because Node.js strips no types in an installed package. A module keeps the lines
// and columns of its source, so it needs no source map. Types are not checked here, but by `npm run check`.
// Called by prepare.mjs when a source has changed.
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import path from 'node:path';
import { BUILT_FOLDERS, builtSources, list, root } from './prepare.mjs';

const RELATIVE_IMPORT = /((?:\bfrom |\bimport |\bimport\(\s*)['"]\.[^'"]*)\.ts(?=['"])/g;

// Node.js would call the function experimental in each build.
process.removeAllListeners('warning');
process.chdir(root);
const sources = new Map(builtSources().map((file) => [`dist/${isGenerated(file) ? file : asJavaScript(file)}`, file]));
// A renamed or deleted source must not leave a module behind that still runs. All declarations are written again.
for (const file of BUILT_FOLDERS.flatMap((folder) => list(`dist/${folder}`, () => true))) {
  if (!sources.has(file)) fs.rmSync(file);
}
for (const [output, source] of sources) if (isOutdated(output, source)) compile(source, output);
writeDeclarations();

/** The protobuf code is JavaScript with declarations, and is copied. */
function isGenerated(file) {
  return file.includes('/generated/');
}

function asJavaScript(file) {
  return file.replace(/\.ts$/, '.js');
}

/** A file that is moved or copied into place may have an old time of modification, but not an old `ctime`. */
function isOutdated(output, source) {
  const writtenMs = fs.statSync(output, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  return [source, import.meta.filename].some((input) => fs.statSync(input).ctimeMs >= writtenMs);
}

function compile(source, output) {
  const text = fs.readFileSync(source, 'utf8');
  fs.mkdirSync(path.dirname(output), { recursive: true });
  // An interrupted build must not leave half a module that looks current.
  fs.writeFileSync(`${output}.tmp`, isGenerated(source) ? text : withBuiltImports(withoutTypes(source, text)));
  fs.renameSync(`${output}.tmp`, output);
}

function withoutTypes(source, text) {
  try {
    return stripTypeScriptTypes(text);
  } catch (error) {
    // The stack begins with the line's number and its text.
    process.stderr.write(`${source}${error.stack.split('\n    at ')[0]}\n`);
    return process.exit(1);
  }
}

function withBuiltImports(text) {
  return text.replace(RELATIVE_IMPORT, '$1.js');
}

function writeDeclarations() {
  execFileSync(process.execPath, ['node_modules/typescript/lib/tsc.js', '-p', 'scripts/tsconfig.entries.json'], {
    stdio: 'inherit',
  });
  // TypeScript before 5.0 finds no declarations for an import that ends in `.ts`.
  for (const file of list('dist/src', (name) => name.endsWith('.d.ts'))) {
    fs.writeFileSync(file, withBuiltImports(fs.readFileSync(file, 'utf8')));
  }
}
