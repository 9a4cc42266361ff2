// `npm run chaos [-- --minutes M] [--seed K] [--failovers N] [--help]`: prepares what is missing,
// then runs real nodes under faults.
import { prepare } from './prepare.mjs';

prepare();
await import('../test/chaos/command.ts');
