// `node proto/generate.mjs [OUTPUT_DIR...]` generates src/encoding/codec/generated/ from the .proto files in
// this folder, and copies the result to each OUTPUT_DIR (for example dist), as tsc does not.
import { cpSync, mkdirSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const { pbjs, pbts } = createRequire(import.meta.url)('protobufjs-cli');
const proto = dirname(fileURLToPath(import.meta.url));
const generated = join(proto, '../src/encoding/codec/generated');
const flags = ['--wrap', 'esm', '--dependency', 'protobufjs/minimal.js', '--force-number'];
const leftOut = ['create', 'verify', 'convert', 'delimited', 'typeurl', 'service'].map((part) => `--no-${part}`);

function run(tool, args) {
  return new Promise((resolve, reject) => {
    tool.main(args, (error, output) => (error instanceof Error ? reject(error) : resolve(output)));
  });
}

/** Edits a generated file. A missing pattern means that the generator has changed. */
function edit(path, pattern, replacement) {
  const before = readFileSync(path, 'utf8');
  const after = before.replaceAll(pattern, replacement);
  if (after === before) throw new Error(`${path}: expected ${pattern} in the generated code, found none`);
  writeFileSync(path, after);
}

mkdirSync(generated, { recursive: true });
for (const file of readdirSync(proto).filter((entry) => entry.endsWith('.proto'))) {
  const name = basename(file, '.proto');
  const script = join(generated, `${name}.js`);
  const types = join(generated, `${name}.d.ts`);
  // A separate root keeps these messages apart from other protobufjs messages of an application.
  const root = ['--root', `cairn-${name}`];
  await run(pbjs, ['--target', 'static-module', ...flags, ...root, ...leftOut, '--out', script, join(proto, file)]);
  await run(pbts, ['--out', types, script]);
  // 64-bit fields are always numbers (see Uint53Reader), also when the library `long` is installed.
  edit(script, '$util.Long ? $util.Long.fromBits(0,0,true) : 0', '0');
  // The setter of a oneof deletes all other members, which takes longer than the rest of the
  // decoding. It is needed only if the message may have another member already.
  edit(script, 'let end, message', 'let hasMember = _target != null, end, message');
  edit(script, /message\.\w+ = "\w+";/g, 'if (hasMember) $& hasMember = true;');
  edit(types, 'import Long = require("long");\n', '');
}
for (const outputDir of process.argv.slice(2)) {
  cpSync(generated, join(outputDir, 'src/encoding/codec/generated'), { recursive: true });
}
