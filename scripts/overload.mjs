// `npm run overload [-- --memory-mb 512] [--tls] [--only WORD]`: prepares what is missing, then sends crowds of large
// requests to a node under a real memory limit.
import { prepare } from './prepare.mjs';

prepare();
await import('../test/overload/main.ts');
