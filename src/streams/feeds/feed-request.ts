// Checks what a user says about a feed, as far as that needs neither the cluster nor the sink.
import { CairnError } from '../../base/errors.js';
import { Matcher } from '../../encoding/json/filter/matcher.js';
import { parseFilterText } from '../../encoding/json/filter/parse-filter.js';
import { MAX_USER_KEY_BYTES } from '../../storage/lsm/row-key.js';
import { FEED_NAME, MAX_BATCH_BYTES, type Feed, type FeedRequest, type FeedStart } from './definition.js';

/** Throws `invalid_request`, or the errors of a filter. */
export function checkRequest(name: string, request: FeedRequest): void {
  const { prefix = '', filter, prev, keysOnly, maxBytes = 1 } = request;
  if (!FEED_NAME.test(name)) {
    const expected = 'expected 1 to 64 letters, digits, ".", "_" and "-", with a letter or digit first';
    throw invalid(`name: ${expected}, found ${JSON.stringify(name.slice(0, 100))}`);
  }
  const bytes = Buffer.from(prefix);
  if (bytes.toString() !== prefix) throw invalid('prefix: expected Unicode text, found half of a surrogate pair');
  if (bytes.length > MAX_USER_KEY_BYTES) {
    throw invalid(`prefix: expected at most ${MAX_USER_KEY_BYTES} bytes, found ${bytes.length}`);
  }
  if (!Number.isInteger(maxBytes) || maxBytes < 1 || maxBytes > MAX_BATCH_BYTES) {
    throw invalid(`maxBytes: expected an integer from 1 to ${MAX_BATCH_BYTES}, found ${maxBytes}`);
  }
  if (prev === true && keysOnly === true) throw invalid('expected prev or keysOnly, found both');
  checkStart(request);
  if (filter !== undefined) void new Matcher(parseFilterText(filter));
}

export function checkStart({ since, initial }: FeedStart): void {
  if (since === undefined) return;
  if (initial === true) throw invalid('expected since or initial, found both');
  if (!Number.isSafeInteger(since) || since < 0) throw invalid(`since: expected a revision, found ${since}`);
}

/** Files have the lines of a backup's changes, which know no state and no previous values. */
export function checkFits({ sink, prev, keysOnly }: Pick<Feed, 'sink' | 'prev' | 'keysOnly'>, initial: boolean): void {
  const found = Object.entries({ initial, prev, keysOnly }).find(([, isSet]) => isSet)?.[0];
  if (sink.type !== 'files' || found === undefined) return;
  const remedy = initial ? 'begin the feed from now, then copy the keys with `cairn export`' : 'leave it out';
  throw invalid(`expected no initial, prev or keysOnly with a sink of files, found ${found}; ${remedy}`);
}

/** Throws `feed_refused` if the request changes more of the feed than its sink and `maxBytes`. */
export function checkUnchanged({ name, prefix, filter, prev, keysOnly, asked }: Feed, request: FeedRequest): void {
  const fixed = { prefix, prev, keysOnly, ...asked, filter: filter && withoutSpace(filter) };
  const given = { ...request, filter: request.filter && withoutSpace(request.filter) };
  const members = Object.keys(fixed) as (keyof typeof fixed)[];
  const changed = members.find((member) => given[member] !== undefined && given[member] !== fixed[member]);
  if (changed === undefined) return;
  const remedy =
    changed in asked ? 'to begin elsewhere, resume it with since or initial' : 'delete it and create it again';
  const expected = `the feed "${name}" exists, and only its sink and maxBytes can change`;
  throw new CairnError('feed_refused', `${expected}; found another ${changed}: ${remedy}`);
}

/** Parsing and printing would do the same, but round long numbers. */
function withoutSpace(json: string): string {
  return json.replace(/("(?:[^"\\]|\\.)*")|\s+/g, '$1');
}

function invalid(message: string): CairnError {
  return new CairnError('invalid_request', message);
}
