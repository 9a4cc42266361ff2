import { CairnError } from '../../base/errors.ts';

const PART = '[A-Za-z0-9][A-Za-z0-9._-]*';
const NAME = new RegExp(`^${PART}(?:/${PART})*$`);
const PREFIX = new RegExp(`^(?:${PART}(?:/${PART})*/?)?$`);
const LONGEST = 250;

/** Listings include only valid names. No segment begins with a dot, so a name cannot escape the backup target. */
export function isFileName(name: string): boolean {
  return name.length <= LONGEST && NAME.test(name);
}

/** Throws `invalid_request`. */
export function checkFileName(name: string): void {
  if (!isFileName(name)) throw wrongName('file name', name);
}

/** Checks the prefix of a listing. Throws `invalid_request`. */
export function checkPrefix(prefix: string): void {
  if (prefix.length > LONGEST || !PREFIX.test(prefix)) throw wrongName('prefix', prefix);
}

function wrongName(what: string, found: string): CairnError {
  const expected = 'parts of letters, digits, ".", "_" and "-" with "/" between them, none beginning with a dot';
  return new CairnError('invalid_request', `${what} in a backup: expected ${expected}, found ${JSON.stringify(found)}`);
}
