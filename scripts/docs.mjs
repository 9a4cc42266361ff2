// `npm run docs`: prepares what is missing, then writes the tables of options and metrics into docs/reference/.
import fs from 'node:fs';
import path from 'node:path';
import { prepare, root } from './prepare.mjs';

prepare();
const { generate, GENERATED_PAGES } = await import('../test/docs/generated.ts');
for (const page of GENERATED_PAGES) {
  fs.writeFileSync(path.join(root, page), await generate(page));
  process.stdout.write(`wrote ${page}\n`);
}
