import { errorOrThrow } from '../base/errors.ts';
import { parsePath, type Path } from '../encoding/json/filter/path.ts';
import { invalid } from './errors.ts';
import { found } from './found.ts';

/** The JSON pointer for the `path` of an increment. */
export function counterPointer(path: string | undefined, where: string): string {
  const { steps, canonical } = counterPath(path ?? '', where);
  if (steps.every((step) => typeof step === 'string')) return canonical;
  // In a pointer, the position of a missing array would silently become the name of a new member.
  const expected = 'a path such as "stats.views" or "scores.0"';
  throw invalid('invalid_request', `${where}: expected ${expected}, found ${found(path)}`);
}

function counterPath(text: string, where: string): Path {
  try {
    return parsePath(text, '');
  } catch (error) {
    throw invalid('invalid_request', `${where}: ${errorOrThrow(error).message}`);
  }
}
