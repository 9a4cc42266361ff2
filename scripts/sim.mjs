// `npm run sim [-- --seeds N] [--replay SEED] [--mutation NAME] [--help]`: prepares what is
// missing, then runs simulated clusters.
import { prepare } from './prepare.mjs';

prepare();
const { main } = await import('../sim/main.ts');
process.exitCode = await main(process.argv.slice(2), {
  command: 'npm run sim --',
  out: (text) => process.stdout.write(text),
  err: (text) => process.stderr.write(text),
  nowMs: () => performance.now(),
});
