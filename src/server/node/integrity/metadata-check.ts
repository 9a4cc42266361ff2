// Only a start reads the manifest, CURRENT, identity.json, peers.json and repairs.json. By then their damage is final,
// although the previous process had their content in memory. So a running node reads these files back, and rewrites a
// damaged file (rule metadata-is-rewritten).

import { errorMessage } from '../../../base/error-message.js';
import type { DamagedFileJson } from '../../../base/integrity-json.js';
import type { Logger } from '../../../base/logger.js';
import { findJsonDamage, keptFiles, replaceKeptJson } from '../../../encoding/codec/kept-json.js';
import type { Disk } from '../../../ports/disk.js';
import type { Engine } from '../../../storage/engine/engine.js';
import { logDirectory } from '../format-1/prepare.js';

export interface MetadataCheckOptions {
  readonly engine: Pick<Engine, 'findManifestDamage' | 'rewriteManifest'>;
  readonly disk: Disk;
  readonly dataDir: string;
  readonly logger: Logger;
}

export class MetadataCheck {
  /** A file that cannot be rewritten counts in each check. */
  foundCount = 0;
  readonly #options: MetadataCheckOptions;
  #running: Promise<DamagedFileJson[]> | null = null;

  constructor(options: MetadataCheckOptions) {
    this.#options = options;
  }

  /** Resolves with the damage that was found. Rejects if an error other than damage keeps a file from being read. */
  run(): Promise<DamagedFileJson[]> {
    return (this.#running ??= this.#check().finally(() => (this.#running = null)));
  }

  /** Like `run`, but only logs an error. */
  async tryRun(): Promise<void> {
    await this.run().catch((error: unknown) =>
      this.#options.logger.warn({ reason: errorMessage(error) }, 'could not check the metadata files for damage'),
    );
  }

  async #check(): Promise<DamagedFileJson[]> {
    const { engine, disk, dataDir } = this.#options;
    const { blocking } = disk;
    // An operator has emptied the directory. New files would keep the node from joining as a new member.
    if (!blocking.exists(logDirectory(dataDir))) throw new Error(`${logDirectory(dataDir)} is missing`);
    const found: Promise<DamagedFileJson>[] = [];
    for (const [path, value] of keptFiles(blocking)) {
      const damage = path.startsWith(`${dataDir}/`) ? findJsonDamage(blocking, path) : null;
      if (damage !== null) found.push(this.#repair(damage, () => replaceKeptJson(blocking, path, value)));
    }
    const damage = await engine.findManifestDamage();
    if (damage !== null) found.push(this.#repair(damage, () => engine.rewriteManifest()));
    return Promise.all(found);
  }

  async #repair({ message }: Error, rewrite: () => Promise<void> | void): Promise<DamagedFileJson> {
    const { logger } = this.#options;
    this.foundCount++;
    try {
      await rewrite();
      logger.error({ damage: message }, 'a metadata file was damaged, and the node has rewritten it; check the disk');
      return { message, isRewritten: true };
    } catch (error) {
      logger.error(
        { damage: message, reason: errorMessage(error) },
        'a metadata file is damaged, and cannot be rewritten yet; do not stop the node, because it may not start again',
      );
      return { message, isRewritten: false };
    }
  }
}
