// `node proto/generate.mjs [OUTPUT_DIR...]` generates src/encoding/codec/generated/ from the .proto files in
// this folder, and copies the result to each OUTPUT_DIR (for example dist), as tsc does not.
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import protobuf from 'protobufjs';

const { pbjs, pbts } = createRequire(import.meta.url)('protobufjs-cli');
const proto = dirname(fileURLToPath(import.meta.url));
const generated = join(proto, '../src/encoding/codec/generated');
const flags = ['--dependency', 'protobufjs/minimal.js', '--force-number'];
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

async function compile(name, script, more) {
  // A separate root keeps these messages apart from other protobufjs messages of an application.
  const options = ['--target', 'static-module', ...flags, '--root', `cairn-${name}`, ...leftOut, ...more];
  await run(pbjs, [...options, '--out', script, join(proto, `${name}.proto`)]);
  // protobufjs writes half of a surrogate pair as invalid UTF-8, and the receiver then rejects the whole frame.
  // V8 returns a string of Latin-1 characters from toWellFormed without reading it.
  edit(script, /\.string\((message\.[^)]+)\)/g, '.string($1.toWellFormed())');
}

/** CommonJS, which etcd-protocol.ts can load on demand. There an `int64` is a number, and a `uint64` is a bigint. */
async function generateEtcd() {
  const script = join(generated, 'etcd.cjs');
  await compile('etcd', script, ['--wrap', 'commonjs', '--no-comments']);
  edit(script, '$util.Long ? $util.Long.fromBits(0,0,false) : 0', '0');
  edit(script, '$util.Long ? $util.Long.fromBits(0,0,true) : 0', '0n');
  const halves = '{ low: Number($2 & 0xffffffffn), high: Number($2 >> 32n) }';
  edit(script, /!== 0(\)\)\s+writer[^;]+)\.uint64\((message\.\w+)\)/g, `!== 0n$1.uint64(${halves})`);
}

/** The schema for etcd's JSON gateway. */
function generateEtcdSchema() {
  const { root } = protobuf.parse(readFileSync(join(proto, 'etcd.proto'), 'utf8'));
  // etcd declares lease ids as signed. The other `uint64` values have at most 63 bits, so their text is the same.
  const schema = JSON.stringify(root).replaceAll('"uint64"', '"int64"');
  writeFileSync(join(generated, 'etcd-schema.cjs'), `module.exports = ${schema};\n`);
}

function endAtFirstMember(encoder) {
  return encoder.replaceAll(/\$root\.[\w.]+\.encode\(/g, 'return $&');
}

async function generateOwn(name) {
  const script = join(generated, `${name}.js`);
  const types = join(generated, `${name}.d.ts`);
  await compile(name, script, ['--wrap', 'esm']);
  await run(pbts, ['--out', types, script]);
  // 64-bit fields are always numbers (see Uint53Reader), also when the library `long` is installed.
  edit(script, '$util.Long ? $util.Long.fromBits(0,0,true) : 0', '0');
  // The setter of a oneof deletes all other members, which takes longer than the rest of the
  // decoding. It is needed only if the message may have another member already.
  edit(script, 'let end, message', 'let hasMember = _target != null, end, message');
  edit(script, /message\.\w+ = "\w+";/g, 'if (hasMember) $& hasMember = true;');
  // The prototype of a message has only default values, which the other conditions of an encoder exclude.
  edit(script, / && \$Object\.hasOwnProperty\.call\(message, "[\w$]+"\)/g, '');
  // The members of a oneof exclude each other, so an encoder need not look for the others after the first.
  if (name === 'client') edit(script, /(?<=\n +Response\.encode = )[^]*?return writer;/g, endAtFirstMember);
  // A bundler spreads each call with such a comment over three lines, which adds up in the client's package.
  edit(script, /\/\* id \d+, wireType \d =\*\//g, '');
  edit(types, 'import Long = require("long");\n', '');
}

mkdirSync(generated, { recursive: true });
await generateOwn('client');
await generateOwn('peer');
await generateEtcd();
generateEtcdSchema();
for (const outputDir of process.argv.slice(2)) {
  cpSync(generated, join(outputDir, 'src/encoding/codec/generated'), { recursive: true });
}
