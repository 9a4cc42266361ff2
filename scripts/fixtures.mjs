// `npm run fixtures -- NAME...`: writes these archives of test/fixtures/ again, such as version-6.
import { prepare } from './prepare.mjs';

prepare();
const { fixtureNames, makeFixture } = await import('../dist/test/upgrade/fixtures.js');
const { CLUSTER_FIXTURES, makeClusterFixture } = await import('../dist/test/upgrade/cluster-fixtures.js');
const known = [...fixtureNames(), ...Object.keys(CLUSTER_FIXTURES)];
const names = process.argv.slice(2);
if (names.length === 0 || names.some((name) => !known.includes(name))) {
  process.stderr.write(`cairn: expected some of ${known.join(', ')}, found ${names.join(', ') || 'none'}\n`);
  process.exit(2);
}
for (const name of names) {
  const make = name in CLUSTER_FIXTURES ? makeClusterFixture : makeFixture;
  process.stdout.write(`${await make(name)}\n`);
}
