import assert from 'node:assert/strict';
import { test } from 'node:test';
import { OptionsError } from '../../../src/plugins/runtime/index.ts';
import { checkedOptions } from '../../../src/plugins/models/options.ts';

const score = { model: 'churn', prefix: 'user:', into: 'score:' };

test('a wrong option is refused with its place', () => {
  const cases: readonly (readonly [Record<string, unknown>, RegExp])[] = [
    [{ scores: [] }, /options: .* found "scores"/],
    [{ timeoutMs: '5s' }, /options\.timeoutMs: /],
    [{ score }, /options\.score: expected a list/],
    [{ score: [{ ...score, model: 'a/b' }] }, /score\[0\]\.model: /],
    [{ score: [{ ...score, into: undefined }] }, /score\[0\]\.into: .* found nothing/],
    [{ score: [{ ...score, into: 'user:score:' }] }, /overlap "user:"/],
    [{ score: [{ ...score, into: 'models/' }] }, /overlap "models\/"/],
    [{ score: [score, { ...score, model: 'other' }] }, /score\[1\]\.into: .* overlap "score:user:"/],
    [{ score: [score, { ...score, prefix: 'score:', into: 'user:' }] }, /score\[1\]\.into: .* overlap "user:"/],
  ];
  for (const [options, message] of cases) {
    assert.throws(() => checkedOptions(options), message);
    assert.throws(() => checkedOptions(options), OptionsError);
  }
});

test('entries may share a source or a target, and score the scores of an earlier one', () => {
  const others = [{ into: 'risk:' }, { prefix: 'shop:' }, { prefix: 'score:', into: 'rank:' }];
  const scores = [score, ...others.map((other) => ({ ...score, ...other }))];
  assert.deepEqual(checkedOptions({ score: scores }).score, scores);
});
