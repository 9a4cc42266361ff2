import { InvalidArgumentError, Option } from 'commander';
import { errorOrThrow } from '../../base/errors.ts';
import { splitFields } from '../../encoding/json/query/split-fields.ts';

/** `conflicting` names the command's option that prints no values. */
export function fieldsOption(conflicting: 'keysOnly' | 'ttl'): Option {
  const help = 'print only these members of each JSON value, such as name,address.city; may be repeated';
  return new Option('--fields <paths>', help).argParser(addFields).conflicts(conflicting);
}

function addFields(list: string, before: readonly string[] = []): string[] {
  try {
    return [...before, ...splitFields(list)];
  } catch (error) {
    throw new InvalidArgumentError(errorOrThrow(error).extra!['reason'] as string);
  }
}
