// Removes from node_modules what can't load here. Packages ship native binaries for all platforms and
// Node versions, and the ONNX runtime has 130 MB of builds for browsers and GPUs. Run
// once while the image is built, with the Node and on the platform that it is for.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { neededFolders, ONNX_RUNTIME, root } from './prepare.mjs';

/** The runtime's build for Node.js. It has all of its dependencies inside, except for RUNTIME_INTERFACE. */
const RUNTIME_FILES = [
  'package.json',
  'dist/ort.node.min.js',
  'dist/ort.node.min.mjs',
  'dist/ort-wasm-simd-threaded.mjs',
  'dist/ort-wasm-simd-threaded.wasm',
].map((file) => `node_modules/${ONNX_RUNTIME}/${file}`);
const RUNTIME_INTERFACE = 'node_modules/onnxruntime-common';
/** A model of ONNX that returns its input x, one float, as y. */
const IDENTITY = 'CAg6NwoQCgF4EgF5IghJZGVudGl0eRIBZ1oPCgF4EgoKCAgBEgQKAggBYg8KAXkSCgoICAESBAoCCAFCAhAN';

const modules = path.join(root, 'node_modules');
const here = `${process.platform}-${process.arch}`;
const runtimeFolders = foldersOfRuntime();
let freed = 0;

for (const entry of fs.readdirSync(modules, { withFileTypes: true, recursive: true })) {
  const full = path.join(entry.parentPath, entry.name);
  const file = path.relative(root, full);
  if (!entry.isFile() || (loadsHere(file.split(path.sep)) && !isUnusedByRuntime(file))) continue;
  freed += fs.statSync(full).size;
  fs.rmSync(full);
}
await runModel();
process.stdout.write(`removed ${Math.round(freed / 1e6)} MB of files for other platforms\n`);

/** The runtime and the packages that the image has only because of it. */
function foldersOfRuntime() {
  const { packages } = JSON.parse(fs.readFileSync(path.join(root, 'package-lock.json'), 'utf8'));
  const inImage = { ...packages, '': { ...packages[''], devDependencies: {} } };
  const ofOthers = neededFolders(inImage, [ONNX_RUNTIME]);
  return [...neededFolders(inImage, [])].filter((folder) => !ofOthers.has(folder) && folder !== RUNTIME_INTERFACE);
}

function isUnusedByRuntime(file) {
  return !RUNTIME_FILES.includes(file) && runtimeFolders.some((folder) => file.startsWith(`${folder}/`));
}

// If a new version of the runtime needs other files, the build of the image fails, and not a user's first model.
async function runModel() {
  const { env, InferenceSession, Tensor } = await import(ONNX_RUNTIME);
  env.wasm.numThreads = 1;
  const session = await InferenceSession.create(Buffer.from(IDENTITY, 'base64'));
  const { y } = await session.run({ x: new Tensor('float32', [7], [1]) });
  assert.deepEqual([...y.data], [7]);
}

function loadsHere(parts) {
  // prebuilds/linux-x64/..., as prebuildify lays them out
  const prebuilds = parts.indexOf('prebuilds');
  if (prebuilds !== -1 && parts.length > prebuilds + 2) return parts[prebuilds + 1] === here;
  // uws_linux_x64_147.node: platform, architecture, Node's ABI
  const named = /^uws_([a-z0-9]+)_([a-z0-9]+)_(\d+)\.node$/.exec(parts.at(-1) ?? '');
  return named === null || (`${named[1]}-${named[2]}` === here && named[3] === process.versions.modules);
}
