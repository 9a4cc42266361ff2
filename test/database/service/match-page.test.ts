import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseMatchPage } from '../../../src/database/service/match-page.ts';
import { MergePatch } from '../../../src/encoding/json/merge-patch.ts';

test('a page of matches keeps the type conflicts, but not the values', () => {
  const large = 'x'.repeat(10_000);
  const items = [{ large }, [large]].map((value, i) => ({ key: `k${i}`, revision: 5, value }));
  const json = Buffer.from(JSON.stringify({ items, revision: 7 }));
  const patch = new MergePatch(Buffer.from('{"note":null}'));
  const { matches } = parseMatchPage(
    json,
    Infinity,
    (text, value) => ({ patchFailure: patch.typeConflict(text, value)?.message }),
    () => false,
  );
  assert.equal(matches[0]!.patchFailure, undefined);
  assert.match(matches[1]!.patchFailure!, /the value is not an object/);
  assert.ok(JSON.stringify(matches).length < large.length);
});
