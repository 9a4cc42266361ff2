import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { CairnError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { errorCodeOf } from '../disk/error-code.ts';
import { syncIfPossible } from '../disk/user-files.ts';

const FILE = 'admin-token';
const RESET_LIFETIME_MS = 3_600_000;

/**
 * A secret in the data directory: who can read it may make the first administrator of the cluster.
 * After `cairn auth reset` it also gives an administrator a new password. It is never logged.
 *
 * The file is plain, because `cairn init` reads it without a key. A token for the first administrator
 * is useless once there is one. But a forgotten token for a reset would let whoever takes an image of
 * the disk into the running cluster. So on a node with encryption it ends after an hour.
 */
export class AdminToken {
  readonly #file: string;
  readonly #isEncrypted: boolean;
  #text = '';
  #writtenAtMs = 0;
  /** Limits the token's life even if the wall clock is set back. */
  readonly #startedMs = performance.now();

  constructor(dataDir: string, isEncrypted = false) {
    this.#isEncrypted = isEncrypted;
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
  open(hasUsers: boolean, logger?: Pick<Logger, 'warn'>): void {
    try {
      this.#text = fs.existsSync(this.#file) ? fs.readFileSync(this.#file, 'utf8').trim() : '';
      if (this.#text !== '') this.#writtenAtMs = fs.statSync(this.#file).mtimeMs;
      if (hasUsers && this.#text.startsWith('first-')) this.used();
      if (!hasUsers && this.#text === '') this.#write('first');
    } catch (error) {
      if (!['ENOSPC', 'EDQUOT'].includes(errorCodeOf(error as Error) ?? ''))
        throw new CairnError('configuration', `${this.#file}: ${(error as Error).message}`, { cause: error });
      // A full disk takes no administrator either, so the node may start without the token.
      logger?.warn(
        { file: this.#file },
        'the disk is too full for the token of `cairn init`; the next start writes it',
      );
    }
  }

  /** Null for another token. Throws `unauthenticated` for one that has ended. */
  kindOf(token: string): 'first' | 'reset' | null {
    // Of equal length, so that the time tells nothing.
    const [found, expected] = [token, this.#text].map((text) => createHash('sha256').update(text).digest());
    if (this.#text === '' || !timingSafeEqual(found!, expected!)) return null;
    if (!this.#text.startsWith('reset-')) return 'first';
    const ageMs = Math.max(Date.now() - this.#writtenAtMs, performance.now() - this.#startedMs);
    if (this.#isEncrypted && ageMs > RESET_LIFETIME_MS) {
      const problem = 'on a node with encryption, the token of `cairn auth reset` expires after an hour';
      throw new CairnError('unauthenticated', `${problem}: stop the node, and run that command again`);
    }
    return 'reset';
  }

  /** The cluster has an administrator. */
  used(): void {
    this.#text = '';
    fs.rmSync(this.#file, { force: true });
    // Otherwise a power failure could bring back a token that resets a password.
    syncIfPossible(path.dirname(this.#file));
  }

  #write(kind: 'first' | 'reset', owner: Pick<fs.Stats, 'uid' | 'gid'> | null = null): void {
    this.#text = `${kind}-${randomBytes(24).toString('base64url')}`;
    fs.rmSync(this.#file, { force: true });
    const file = fs.openSync(this.#file, 'wx', 0o600);
    try {
      fs.writeFileSync(file, `${this.#text}\n`);
      // Not by its name: that user could put a link to another file there.
      if (owner !== null) fs.fchownSync(file, owner.uid, owner.gid);
      fs.fsyncSync(file);
    } finally {
      fs.closeSync(file);
    }
    syncIfPossible(path.dirname(this.#file));
  }
}
