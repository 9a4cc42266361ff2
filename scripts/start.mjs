// `npm start [-- FLAGS]`: prepares what is missing, then becomes `cairn serve FLAGS`. The node runs
// in this very process, so a second start costs one Node start-up and signals reach it directly.
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { prepare, root } from './prepare.mjs';

prepare();
await refuseTakenFlags();
const command = path.join(root, 'dist/src/cli/cairn.js');
process.argv = [process.execPath, command, 'serve', ...process.argv.slice(2)];
await import(pathToFileURL(command).href);

// `npm start --data-dir=x`, without the two dashes in front: npm takes the flag for one of its own,
// and the node would start without it. npm 12 rejects such a flag itself.
async function refuseTakenFlags() {
  const { OPTIONS } = await import(pathToFileURL(path.join(root, 'dist/src/server/config/options.js')).href);
  const taken = Object.values(OPTIONS)
    .map(({ flag, repeatedFlag = flag }) => ({ flag: repeatedFlag }))
    .find(({ flag }) => `npm_config_${flag.replaceAll('-', '_')}` in process.env);
  if (taken === undefined) return;
  process.stderr.write(
    `cairn: npm took --${taken.flag} for itself. Two dashes go in front: npm start -- --${taken.flag} ...\n`,
  );
  process.exit(2);
}
