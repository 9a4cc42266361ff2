import { main } from './main.ts';

process.exitCode = await main(process.argv.slice(2), (text) => process.stdout.write(text));
// Ends the clients' open connections and timers.
process.exit();
