import { copyBytes } from '../../base/bytes.js';
import { rolesField, userField } from '../../base/principal.js';
import type { RequestFields, ResponseFields } from '../../codec/client-protocol.js';
import type { Key } from '../../commands/key.js';
import type { LocalService } from '../service.js';
import type { VersionsOptions, VersionsPage } from '../../reads/scan.js';
import { RoutedRead, type Settling } from './routed-read.js';

/** A page of the versions of a key. */
export class RoutedVersions extends RoutedRead<VersionsPage> {
  readonly #options: VersionsOptions;

  constructor(key: Key, deadlineMs: number, options: VersionsOptions, settling: Settling<VersionsPage>) {
    super(key, deadlineMs, options.caller, settling);
    this.#options = options;
  }

  protected request(): RequestFields {
    const { before, limit, user } = this.#options;
    return { versions: { key: this.key.bytes, before, limit }, user: userField(user), roles: rolesField(user) };
  }

  protected read(local: LocalService): Promise<VersionsPage> {
    return local.versions(this.key, this.#options);
  }

  protected resultOf({ versions: answer }: ResponseFields): VersionsPage | undefined {
    if (!answer) return undefined;
    const { versions, done, minRevision } = answer;
    return {
      versions: (versions ?? []).map((version) => ({
        value: copyBytes(version.value ?? new Uint8Array(0)),
        revision: version.revision ?? 0,
        expiresAtMs: version.expiresAtMs ?? 0,
        contentType: version.contentType ?? '',
        deleted: version.deleted ?? false,
        expired: version.expired ?? false,
      })),
      done: done ?? false,
      minRevision: minRevision ?? 0,
    };
  }
}
