import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { projectRoot } from './source-tree.ts';

const page = fs.readFileSync(path.join(projectRoot(), 'src/ARCHITECTURE.md'), 'utf8');
const section = /^## Layers\n(.*?)^## /ms.exec(page)?.[1] ?? '';

/** The table "Layers" of src/ARCHITECTURE.md, from the top down. Each row has the siblings of one layer. */
export const LAYERS: readonly (readonly string[])[] = Array.from(section.matchAll(/^\| (`[^|]+) \|/gm), ([, cell]) =>
  Array.from(cell!.matchAll(/`([\w/-]+)(?:\/|\.ts)`/g), ([, name]) => name!),
);
assert.ok(LAYERS.length > 0, 'expected a table below the heading "Layers" of src/ARCHITECTURE.md');
