// The script `prepare` of package.json: builds what a package holds, since git has no build output.
// It is the only script that npm runs both for `npm pack` and for a git URL. Whose settings decide:
//
//   command                   npm 10                      npm 11 and 12
//   npm pack                  runs it always              runs it unless .npmrc here has ignore-scripts
//   npm install [-g] GIT_URL  runs it always              runs it unless the user has ignore-scripts
//
// For a git URL, npm clones into its cache, runs a second npm there to install the dependencies, then
// runs this script, packs the clone and removes it.
import fs from 'node:fs';
import path from 'node:path';
import { prepare, root } from './prepare.mjs';

const { env } = process;
const isCloneOfNpm = root.includes(`${path.sep}_cacache${path.sep}`);
const isSecondNpm = env._PACOTE_NO_PREPARE_ !== undefined;
// npm names the source of a package that it packs. It names none after `npm ci` or `npm install` in a clone.
const isAfterInstall = env.npm_package_resolved === undefined && ['ci', 'install'].includes(env.npm_command);
// npx in a clone links the clone for each command.
const isForNpx = env.npm_command === 'exec' && !isCloneOfNpm;

if (!isAfterInstall && !isForNpx) prepare();
if (!isSecondNpm && env.npm_config_global === 'true' && isCloneOfNpm) replaceGlobalLink();

/**
 * Before npm 12, the second npm can inherit `--global`, and then links the clone into the global folder. The first one
 * would unpack through that link into the clone that it then removes, and report success.
 *
 * The link also replaces all dependencies that the first npm has unpacked so far. npm unpacks a package with
 * `bundleDependencies` before its dependencies, so package.json lists one small package there.
 */
function replaceGlobalLink() {
  const folder = path.join(env.npm_config_global_prefix, 'lib/node_modules', env.npm_package_name);
  if (!fs.lstatSync(folder, { throwIfNoEntry: false })?.isSymbolicLink() || fs.realpathSync(folder) !== root) return;
  fs.unlinkSync(folder);
  fs.mkdirSync(folder);
}
