// `npm run fixtures -- NAME...`: writes these archives of test/fixtures/ again, such as version-6.
import { prepare } from './prepare.mjs';

prepare();
const { fixtureNames, makeFixture } = await import('../test/upgrade/fixtures.ts');
const { CLUSTER_FIXTURES, makeClusterFixture } = await import('../test/upgrade/cluster-fixtures.ts');
const { STANDBY_FIXTURES, makeStandbyFixture } = await import('../test/upgrade/standby-fixtures.ts');
const makers = new Map([
  ...fixtureNames().map((name) => [name, makeFixture]),
  ...Object.keys(CLUSTER_FIXTURES).map((name) => [name, makeClusterFixture]),
  ...Object.keys(STANDBY_FIXTURES).map((name) => [name, makeStandbyFixture]),
]);
const known = [...makers.keys()];
const names = process.argv.slice(2);
if (names.length === 0 || names.some((name) => !known.includes(name))) {
  process.stderr.write(`cairn: expected some of ${known.join(', ')}, found ${names.join(', ') || 'none'}\n`);
  process.exit(2);
}
for (const name of names) process.stdout.write(`${await makers.get(name)(name)}\n`);
