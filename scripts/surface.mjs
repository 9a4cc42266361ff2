// `npm run surface`: prepares what is missing, then writes the list of the product's public surface.
import fs from 'node:fs';
import path from 'node:path';
import { prepare, root } from './prepare.mjs';

prepare();
const { builtSurface, SURFACE_FILE } = await import('../test/surface/surface.ts');
fs.writeFileSync(path.join(root, SURFACE_FILE), `${(await builtSurface()).join('\n')}\n`);
