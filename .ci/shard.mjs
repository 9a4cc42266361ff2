// Checks the arguments of .ci/run, and prints the shard of the slow tests that they name.
import { parseShard, SHARD_COUNT } from '../scripts/test-shards.mjs';

const given = process.argv.slice(2).join(' ');
const shard = given === '' ? 1 : parseShard(given);
if (shard === null) {
  process.stderr.write(`expected no argument, "all" or a shard from 1 to ${SHARD_COUNT}, found "${given}"\n`);
  process.exit(2);
}
process.stdout.write(`${shard}\n`);
