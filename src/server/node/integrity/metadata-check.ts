// Only a start reads the manifest, CURRENT, identity.json, peers.json and repairs.json. By then their damage is final,
// although the previous process had their content in memory. So a running node reads these files back, and rewrites a
// damaged file (rule metadata-is-rewritten).
//
// The files are read by their paths. If an operator has put other files there, such as a copy of the directory, they
// look damaged too, but must stay as they are.

import { errorMessage } from '../../../base/error-message.ts';
import type { DamagedFileJson } from '../../../base/integrity-json.ts';
import type { Logger } from '../../../base/logger.ts';
import { findJsonDamage, keptPaths, rewriteKeptJson } from '../../../encoding/codec/kept-json.ts';
import type { Disk } from '../../../ports/disk.ts';
import type { Engine } from '../../../storage/engine/engine.ts';
import { logDirectory } from '../format-1/prepare.ts';

export interface MetadataCheckOptions {
  readonly engine: Pick<Engine, 'findManifestDamage' | 'findMissingTables' | 'rewriteManifest'>;
  readonly disk: Disk;
  readonly dataDir: string;
  readonly isDirectoryInPlace: () => Promise<boolean>;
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

  /** Also rewrites the files that look intact, because the page cache hides damage on the device. Only logs an error. */
  async refresh(): Promise<void> {
    try {
      await this.run();
      for (const path of this.jsonPaths()) await this.#rewriteJson(path);
      await this.#rewriteManifest();
    } catch (error) {
      this.#options.logger.warn({ reason: errorMessage(error) }, 'could not refresh the metadata files');
    }
  }

  async #check(): Promise<DamagedFileJson[]> {
    const { engine, disk } = this.#options;
    await this.#requireOwnDirectory();
    const found: DamagedFileJson[] = [];
    for (const path of this.jsonPaths()) {
      const damage = await findJsonDamage(disk, path);
      if (damage !== null) found.push(await this.#repair(damage, () => this.#rewriteJson(path)));
    }
    const damage = await engine.findManifestDamage();
    if (damage !== null) found.push(await this.#repair(damage, () => this.#rewriteManifest()));
    return found;
  }

  jsonPaths(): string[] {
    const { disk, dataDir } = this.#options;
    return keptPaths(disk.blocking).filter((path) => path.startsWith(`${dataDir}/`));
  }

  async #rewriteJson(path: string): Promise<void> {
    await this.#requireOwnFiles();
    await rewriteKeptJson(this.#options.disk, path);
  }

  #rewriteManifest(): Promise<void> {
    return this.#options.engine.rewriteManifest(() => this.#requireOwnFiles());
  }

  async #requireOwnDirectory(): Promise<void> {
    const { disk, dataDir, isDirectoryInPlace } = this.#options;
    // An operator has emptied the directory. New files would keep the node from joining as a new member.
    if (!(await disk.exists(logDirectory(dataDir)))) throw new Error(`${logDirectory(dataDir)} is missing`);
    if (!(await isDirectoryInPlace()))
      throw new Error(`${dataDir} or its LOCK file was replaced after the node had started`);
  }

  async #requireOwnFiles(): Promise<void> {
    const [missing] = await this.#options.engine.findMissingTables(this.#options.disk);
    await this.#requireOwnDirectory();
    if (missing !== undefined) throw new Error(`${missing.path} is missing`);
  }

  async #repair({ message }: Error, rewrite: () => Promise<void>): Promise<DamagedFileJson> {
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
