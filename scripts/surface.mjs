// `npm run surface`: prepares what is missing, then adds what is new in the product to the list of its public
// surface. It never removes a line: a line that the product has lost ends it with exit code 1.
import fs from 'node:fs';
import path from 'node:path';
import { prepare, root } from './prepare.mjs';

prepare();
const { builtSurface, listedSurface, sorted, SURFACE_FILE, without } = await import('../dist/test/surface/surface.js');
const [listed, built] = [listedSurface(), await builtSurface()];
fs.writeFileSync(path.join(root, SURFACE_FILE), `${sorted([...listed, ...built]).join('\n')}\n`);
for (const line of without(built, listed)) process.stdout.write(`added: ${line}\n`);
for (const line of without(listed, built)) {
  process.stderr.write(`lost: ${line}\n`);
  process.exitCode = 1;
}
