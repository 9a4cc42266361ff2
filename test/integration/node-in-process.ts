import assert from 'node:assert/strict';
import { CairnError } from '../../src/base/errors.ts';
import { SILENT_LOGGER, type Logger } from '../../src/base/logger.ts';
import { LARGE_MACHINE, type Machine } from '../../src/server/config/default-sizes.ts';
import { loadConfig } from '../../src/server/config/load.ts';
import { startNode, type RunningNode } from '../../src/main.ts';
import { CHEAP_START, FREE_PORTS } from './server-process.ts';

/**
 * Starts a node with real files and free ports in the process of the test. It takes a third of the CPU
 * time of a node in its own process, so it is for tests that start many. Rejects with the error
 * that `cairn serve` would print.
 */
export function startInProcess(
  dataDir: string,
  flags: readonly string[],
  logger: Logger = SILENT_LOGGER,
  machine: Machine = LARGE_MACHINE,
): Promise<RunningNode> {
  const words = ['--data-dir', dataDir, ...FREE_PORTS, ...flags];
  const values: Record<string, string> = {};
  for (let i = 0; i < words.length; i += 2) values[words[i]!.slice(2)] = words[i + 1]!;
  const end = (error: Error): never => {
    throw error;
  };
  const config = loadConfig({ flags: values, environment: CHEAP_START });
  return startNode(config, logger, end, () => assert.fail('removed'), { machine, output: { lostLines: 0 } });
}

/** The line in which a node says why it does not start. */
export async function refusal(dataDir: string, flags: readonly string[]): Promise<string> {
  let node: RunningNode;
  try {
    node = await startInProcess(dataDir, flags);
  } catch (error) {
    assert.ok(error instanceof CairnError, String(error));
    assert.match(error.message, /^.+$/, 'one line');
    return error.message;
  }
  await node.stop();
  assert.fail(`the node started with ${flags.join(' ')}`);
}
