// The fixtures of one node are divided among three test files, because a file has a time limit.
import { test } from 'node:test';
import { checkFixture, fixtureNames } from './fixtures.ts';

type Kind = 'before splits' | 'unsplit' | 'split';

export function testFixtures(kind: Kind): void {
  const names = fixtureNames();
  const kindOf = (name: string): Kind => {
    if (name.endsWith('-split')) return 'split';
    return names.includes(`${name}-split`) ? 'unsplit' : 'before splits';
  };
  for (const name of names.filter((each) => kindOf(each) === kind)) {
    test(`rule old-data-always-opens: the fixture ${name} opens whole`, (t) => checkFixture(t, name));
  }
}
