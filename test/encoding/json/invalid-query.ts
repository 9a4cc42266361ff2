import assert from 'node:assert/strict';
import { CairnError } from '../../../src/base/errors.ts';
import { shortened } from '../../../src/encoding/json/pointer.ts';

/** A validator for `assert.throws`. The message must consist of the members `path` and `reason`. */
export function invalidQueryAt(path: string, message?: RegExp): (error: unknown) => true {
  return (error) => {
    assert.ok(error instanceof CairnError);
    const reason = path === '' ? error.message : error.message.slice(`${shortened(path)}: `.length);
    assert.deepEqual([error.code, error.extra], ['invalid_query', { path, reason }]);
    if (message !== undefined) assert.match(error.message, message);
    return true;
  };
}
