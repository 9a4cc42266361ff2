// `npm run pictures`: takes the pictures of the console in docs/images/ again. Needs Chromium, and takes two minutes.
import path from 'node:path';
import { prepare, root } from './prepare.mjs';

prepare();
const { takePictures } = await import('../test/docs/pictures.ts');
for (const file of await takePictures(path.join(root, 'docs/images'))) process.stdout.write(`wrote ${file}\n`);
