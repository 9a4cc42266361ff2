import type { Say } from '../reporting.ts';
import { endWithStarter, isInside, runInside, sandboxObstacle } from '../sandbox.ts';
import { NETWORK_NEEDS } from './network.ts';

/** A kind of run that needs a `ZoneNetwork`. */
interface Mode<Options> {
  readonly flag: string;
  readonly usage: string;
  /** Returns null when help is asked for. */
  readonly readOptions: (parameters: readonly string[]) => Options | null;
  readonly run: (options: Options, flags: string, out: Say) => Promise<number>;
}

/** Reads the options, and runs the mode in a sandbox. Returns the exit code. */
export async function runInZones<Options>(
  mode: Mode<Options>,
  parameters: readonly string[],
  out: Say,
): Promise<number> {
  let options;
  try {
    options = mode.readOptions(parameters);
  } catch (error) {
    out(`${(error as Error).message}\n\n${mode.usage}\n`);
    return 2;
  }
  if (options === null) {
    out(`${mode.usage}\n`);
    return 0;
  }
  if (isInside()) {
    endWithStarter();
    return mode.run(options, parameters.join(' '), out);
  }
  const obstacle = sandboxObstacle(NETWORK_NEEDS);
  if (obstacle === null) return runInside(parameters);
  out(`${mode.flag} needs Linux with namespaces, iproute2, and netem or /dev/net/tun with perl. Found: ${obstacle}\n`);
  return 2;
}
