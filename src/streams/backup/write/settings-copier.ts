import { CairnError } from '../../../base/errors.ts';
import type { BackupTarget } from '../../../ports/backup-target.ts';
import { SETTINGS_FILES, settingsName } from '../format/names.ts';

export interface Settings {
  /** Schemas, users and roles as JSON. */
  readonly text: string;
  /** The revision from which these settings apply. */
  readonly revision: number;
}

/** Bounds the queue, because a script may keep changing users while the target is unavailable. */
const MAX_WAITING = 20;

/** Copies schemas, users and roles when they change. */
export class SettingsCopier {
  readonly #target: BackupTarget;
  readonly #now: () => Settings;
  /** The last file in the target; null before the first copy. */
  #copied: { readonly name: string; readonly text: string } | null = null;
  /** The settings that are not written yet, oldest first. */
  readonly #waiting: Settings[] = [];

  /** `now` returns the current settings. */
  constructor(target: BackupTarget, now: () => Settings) {
    this.#target = target;
    this.#now = now;
  }

  /** Queues the settings if they have changed, with the revision that names their file. */
  note(): void {
    const { text, revision } = this.#now();
    if (text === (this.#waiting.at(-1) ?? this.#copied)?.text) return;
    const replaced = this.#waiting.length < MAX_WAITING ? undefined : this.#waiting.pop();
    this.#waiting.push({ text, revision: replaced?.revision ?? revision });
  }

  /** Writes the settings that `note` has queued. */
  async copy(): Promise<void> {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      const { text, revision } = next;
      const last = this.#copied ?? (await this.#lastCopied());
      if (last?.text === text) {
        this.#copied = last;
      } else {
        const name = settingsName(revision);
        await this.#target.write(name, Buffer.from(text));
        this.#copied = { name, text };
      }
      this.#waiting.shift();
    }
  }

  /** Writes the last file again if somebody has deleted it. */
  async keep(): Promise<void> {
    if (this.#copied !== null) await this.#target.create(this.#copied.name, Buffer.from(this.#copied.text));
  }

  /** Reads the newest settings file in the target, which another process may have written. */
  async #lastCopied(): Promise<{ readonly name: string; readonly text: string } | null> {
    const last = (await this.#target.list(SETTINGS_FILES)).at(-1);
    const bytes = last === undefined ? null : await this.#target.read(last.name).catch(nullIfDamaged);
    return bytes === null ? null : { name: last!.name, text: Buffer.from(bytes).toString() };
  }
}

/** A damaged encrypted file counts as absent, so that a new settings file is written. */
function nullIfDamaged(error: unknown): null {
  if (error instanceof CairnError && error.code === 'corruption') return null;
  throw error;
}
