import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { CairnError } from '../base/errors.js';

const FILE = 'admin-token';

/**
 * A secret in the data directory: who can read it may make the first administrator of the cluster.
 * After `cairn auth reset` it also gives an administrator a new password. It is never logged.
 */
export class AdminToken {
  readonly #file: string;
  #text = '';

  constructor(dataDir: string) {
    this.#file = path.join(dataDir, FILE);
  }

  /**
   * Writes a token that resets an administrator's password. The node must be stopped. Returns the
   * file.
   */
  static reset(dataDir: string): string {
    const token = new AdminToken(dataDir);
    // Root may run this, and the node, which has to read the file, as another user.
    token.#write('reset', process.getuid?.() === 0 ? fs.statSync(dataDir) : null);
    return token.#file;
  }

  /**
   * Call it when the node knows whether the cluster has users. Throws `configuration` if the disk
   * fails.
   */
  open(hasUsers: boolean): void {
    try {
      this.#text = fs.existsSync(this.#file) ? fs.readFileSync(this.#file, 'utf8').trim() : '';
      if (hasUsers && this.#text.startsWith('first-')) this.used();
      if (!hasUsers && this.#text === '') this.#write('first');
    } catch (error) {
      throw new CairnError('configuration', `${this.#file}: ${(error as Error).message}`, { cause: error });
    }
  }

  kindOf(token: string): 'first' | 'reset' | null {
    // Of equal length, so that the time tells nothing.
    const [found, expected] = [token, this.#text].map((text) => createHash('sha256').update(text).digest());
    if (this.#text === '' || !timingSafeEqual(found!, expected!)) return null;
    return this.#text.startsWith('reset-') ? 'reset' : 'first';
  }

  /** The cluster has an administrator. */
  used(): void {
    this.#text = '';
    fs.rmSync(this.#file, { force: true });
  }

  #write(kind: 'first' | 'reset', owner: Pick<fs.Stats, 'uid' | 'gid'> | null = null): void {
    this.#text = `${kind}-${randomBytes(24).toString('base64url')}`;
    fs.rmSync(this.#file, { force: true });
    const file = fs.openSync(this.#file, 'wx', 0o600);
    try {
      fs.writeFileSync(file, `${this.#text}\n`);
      // Not by its name: that user could put a link to another file there.
      if (owner !== null) fs.fchownSync(file, owner.uid, owner.gid);
    } finally {
      fs.closeSync(file);
    }
  }
}
