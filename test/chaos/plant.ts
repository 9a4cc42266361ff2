// Runs a node with a bug that the checkers should find. The bundle has no planted bugs, so this program takes the place
// of `cairn`, and uses the unbundled modules. The node's other threads get no bug.
import { plantMutations, type Mutation } from '../../src/base/mutations.ts';
import { run } from '../../src/cli/program.ts';

plantMutations([process.env['CAIRN_CHAOS_MUTATION'] as Mutation]);
const { stdout, stderr, stdin, env: environment } = process;
process.exit(await run(process.argv.slice(2), { stdout, stderr, stdin, environment, ownsProcess: true }));
