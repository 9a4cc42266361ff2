// `npm run fixtures -- NAME...`: writes these archives of test/fixtures/ again, such as version-6.
import { prepare } from './prepare.mjs';

prepare();
const { fixtureNames, makeFixture } = await import('../dist/test/upgrade/fixtures.js');
const names = process.argv.slice(2);
if (names.length === 0 || names.some((name) => !fixtureNames().includes(name))) {
  process.stderr.write(`cairn: expected some of ${fixtureNames().join(', ')}, found ${names.join(', ') || 'none'}\n`);
  process.exit(2);
}
for (const name of names) process.stdout.write(`${await makeFixture(name)}\n`);
