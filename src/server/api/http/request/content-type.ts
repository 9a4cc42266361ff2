import { CairnError } from '../../../../base/errors.ts';
import { mediaTypeOf } from '../../../../base/media-type.ts';
import { MAX_CONTENT_TYPE_BYTES } from '../../../../storage/lsm/record.ts';

const TOKEN = "[A-Za-z0-9!#$%&'*+.^_`|~-]+";
const MEDIA_TYPE = new RegExp(`^${TOKEN}/${TOKEN}[ \\t]*(?:;[\\x20-\\x7e]*)?$`);

/** True for JSON, for a missing header, and for the type that plain `curl -d` sends. */
export function isJsonContentType(contentType: string): boolean {
  if (contentType === 'application/json' || contentType === '') return true;
  const type = mediaTypeOf(contentType);
  return type === 'application/json' || type === 'application/x-www-form-urlencoded' || type === '';
}

/** Checks the content type of a raw value, which GET returns. Throws `unsupported_media_type`. */
export function checkRawContentType(contentType: string): void {
  if (contentType.length > MAX_CONTENT_TYPE_BYTES || !MEDIA_TYPE.test(contentType)) {
    throw new CairnError(
      'unsupported_media_type',
      `Content-Type: expected type/subtype in at most ${MAX_CONTENT_TYPE_BYTES} ASCII characters, found ${JSON.stringify(contentType.slice(0, 80))}`,
    );
  }
}

/** Throws `unsupported_media_type` unless the body is JSON. */
export function requireJson(contentType: string): void {
  if (!isJsonContentType(contentType)) {
    throw new CairnError('unsupported_media_type', `Content-Type: expected application/json, found "${contentType}"`);
  }
}
