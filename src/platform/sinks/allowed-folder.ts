import fs from 'node:fs/promises';
import path from 'node:path';
import { folderText } from '../../base/sink-address.ts';
import { CHANGES_FOLDER } from '../../ports/backup-target.ts';
import { FOLDER_MODE, syncFolder, unlessMissing } from '../backup/folder-target.ts';
import { notAllowed, type AllowedAddress } from './allow-list.ts';

/**
 * A folder whose path is below an entry of `--feed-allow`. A symbolic link may still lead
 * elsewhere, and may appear at any time. So every call looks at the file system again.
 */
export class AllowedFolder {
  readonly address: string;
  /** The folder that `--feed-allow` names. It may be a link itself, as the operator has chosen it. */
  readonly top: string;
  readonly #below: readonly string[];
  readonly #dataDir: string;

  constructor({ address, entry }: AllowedAddress, dataDir: string) {
    this.address = folderText(address);
    this.top = folderText(entry);
    this.#below = address.segments.slice(entry.segments.length);
    this.#dataDir = dataDir;
  }

  /** Resolves with the path without links, which need not exist. Rejects with `feed_refused`. */
  async realPath(): Promise<string> {
    const { existing, missing } = await this.#find();
    return path.join(existing, ...missing);
  }

  /** Makes `top` for a new feed, unless its parent is missing or empty, as an unmounted volume is. */
  async makeTop(): Promise<void> {
    if ((await unlessMissing(fs.lstat(this.top))) !== null) return;
    const parent = await unlessMissing(fs.realpath(path.dirname(this.top)));
    if (parent === null || (await fs.readdir(parent)).length === 0) return;
    if (isWithin(parent, await fs.realpath(this.#dataDir))) return;
    await fs.mkdir(this.top, { recursive: true, mode: FOLDER_MODE });
    await syncFolder(parent);
  }

  /** Makes the missing folders below `top`, but never `top`: that would hide a missing mount. */
  async make(): Promise<void> {
    const { existing, missing } = await this.#find();
    let folder = existing;
    for (const name of missing) {
      // With `recursive`, it is no error if another node has just made the folder.
      await fs.mkdir(path.join(folder, name), { recursive: true, mode: FOLDER_MODE });
      await syncFolder(folder);
      folder = path.join(folder, name);
    }
  }

  /** Resolves with the real path of the part that exists, and the names after it. */
  async #find(): Promise<{ existing: string; missing: readonly string[] }> {
    const top = await unlessMissing(fs.realpath(this.top));
    if (top === null) throw notAllowed(this.address, `${this.top} does not exist on this node; create it or mount it`);
    let existing = top;
    const missing = [...this.#below];
    for (; missing.length > 0; missing.shift()) {
      const next = path.join(existing, missing[0]!);
      const found = await unlessMissing(fs.lstat(next));
      if (found === null) break;
      const real = found.isSymbolicLink() ? await unlessMissing(fs.realpath(next)) : next;
      if (real === null || !isWithin(real, top))
        throw notAllowed(this.address, `a symbolic link leads out of ${this.top}`);
      existing = real;
    }
    const dataDir = await fs.realpath(this.#dataDir);
    const folder = path.join(existing, ...missing);
    if (isWithin(folder, dataDir) || isWithin(dataDir, path.join(folder, CHANGES_FOLDER)))
      throw notAllowed(this.address, 'its files would be in the data directory of this node; choose another folder');
    return { existing, missing };
  }
}

function isWithin(inner: string, outer: string): boolean {
  return path.relative(outer, inner).split(path.sep)[0] !== '..';
}
