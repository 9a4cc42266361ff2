// In a versioned bucket, a DELETE only adds a *delete marker*, and the data stays as an older version. This view of a
// target also lists those deleted files, so that retention can choose among them. It never touches a file that is not
// deleted. A file that somebody has deleted by mistake therefore stays recoverable for as long as it is retained.
import type { CairnError } from '../../base/errors.ts';
import type { BackupFile, Prunable } from '../../ports/backup-target.ts';
import { elementText, errorCode, isTransientAnswer, NOT_IMPLEMENTED, type S3Answer } from './s3-answer.ts';
import type { S3Client } from './s3-client.ts';

interface VersionedFile {
  bytes: number;
  /** The latest version is a delete marker. */
  isDeleted: boolean;
  /** The latest version comes last, because erasing a delete marker brings back the version before it. */
  readonly versionIds: string[];
}

export class S3Versions implements Prunable {
  readonly #client: S3Client;
  readonly #folder: string;
  readonly #listed = new Map<string, VersionedFile>();

  constructor(client: S3Client, folder: string) {
    this.#client = client;
    this.#folder = folder;
  }

  /** Lists the files that have any version. Lists nothing in a store that has no versions. */
  async list(prefix: string): Promise<readonly BackupFile[]> {
    const files = new Map<string, VersionedFile>();
    let page: Record<string, string> | null = {};
    while (page !== null) {
      const query = { versions: '', prefix: this.#folder + prefix, ...page };
      const answer = await this.#client.send({ method: 'GET', key: '', query });
      if (answer.status !== 200) {
        // The credentials for a bucket without versions need no right to list versions.
        const isNeeded = isTransientAnswer(answer) || this.#client.hasSeenVersions;
        if (isNeeded && answer.status !== NOT_IMPLEMENTED) throw this.#error(answer);
        return [];
      }
      page = this.#readPage(Buffer.from(answer.body).toString(), files);
    }
    for (const [name, file] of files) this.#listed.set(name, file);
    return Array.from(files, ([name, { bytes }]) => ({ name, bytes })).sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** Erases all versions of a file that was listed as deleted. */
  async remove(name: string): Promise<void> {
    const file = this.#listed.get(name);
    if (file?.isDeleted !== true) return;
    for (const versionId of file.versionIds) {
      const answer = await this.#client.send({ method: 'DELETE', key: this.#folder + name, query: { versionId } });
      if (answer.status !== 204 && answer.status !== 200 && errorCode(answer) !== 'NoSuchVersion')
        throw this.#error(answer);
    }
  }

  /** Adds a response of ListObjectVersions to `files`. Returns the query of the next page, or null at the end. */
  #readPage(xml: string, files: Map<string, VersionedFile>): Record<string, string> | null {
    for (const [entry, kind] of xml.matchAll(/<(Version|DeleteMarker)>[\s\S]*?<\/\1>/g)) {
      const name = (elementText(entry, 'Key') ?? '').slice(this.#folder.length);
      const file = files.getOrInsert(name, { bytes: 0, isDeleted: false, versionIds: [] });
      file.bytes += Number(elementText(entry, 'Size') ?? 0);
      const isLatest = elementText(entry, 'IsLatest') === 'true';
      if (isLatest) file.isDeleted = kind === 'DeleteMarker';
      file.versionIds[isLatest ? 'push' : 'unshift'](elementText(entry, 'VersionId') ?? 'null');
    }
    const [key, versionId] = [elementText(xml, 'NextKeyMarker'), elementText(xml, 'NextVersionIdMarker')];
    if (elementText(xml, 'IsTruncated') !== 'true' || key === null) return null;
    return { 'key-marker': key, ...(versionId && { 'version-id-marker': versionId }) };
  }

  #error(answer: S3Answer): CairnError {
    const error = this.#client.error(answer);
    error.message +=
      '. Pruned files may remain as older versions in the bucket. To erase them, repeat the command with the rights ' +
      's3:ListBucketVersions and s3:DeleteObjectVersion, after any Object Lock on them has ended';
    return error;
  }
}
