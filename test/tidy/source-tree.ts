import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { packageFile } from '../../src/base/package-file.ts';

/** Paths from the project's root with forward slashes, each with the file's text. */
export type SourceTree = ReadonlyMap<string, string>;

const CODE_FOLDERS = ['src', 'workers', 'sim', 'bench', 'test'];

/** The folder that holds package.json. */
export function projectRoot(): string {
  return path.resolve(fileURLToPath(packageFile('.')));
}

/** Every TypeScript source that people wrote; generated code is left out. */
export function readSourceTree(root: string): SourceTree {
  const tree = new Map<string, string>();
  for (const folder of CODE_FOLDERS) {
    if (!fs.existsSync(path.join(root, folder))) continue;
    for (const entry of fs.readdirSync(path.join(root, folder), { withFileTypes: true, recursive: true })) {
      const full = path.join(entry.parentPath, entry.name);
      const name = path.relative(root, full).split(path.sep).join('/');
      if (!entry.isFile() || !/\.tsx?$/.test(name) || name.startsWith('src/encoding/codec/generated/')) continue;
      tree.set(name, fs.readFileSync(full, 'utf8'));
    }
  }
  return tree;
}
