import type { Logger } from '../../../../base/logger.js';
import type { Config } from '../../../../server/config/options.js';
import { defaultSizes, neededBytes, type Machine } from '../../../../server/config/default-sizes.js';

const megabytes = (bytes: number): number => Math.round(bytes / 2 ** 20);

/** Logs the memory sizes of a node that is short of memory, because the OOM killer would end it without a message. */
export function tellSizes(config: Config, machine: Machine, logger: Logger): void {
  const fields = {
    memoryLimitMb: megabytes(machine.memoryBytes),
    neededMb: megabytes(neededBytes(config)),
    memtableSizeMb: megabytes(config.memtableSizeBytes),
    blockCacheSizeMb: megabytes(config.blockCacheSizeBytes),
  };
  if (neededBytes(config) > machine.memoryBytes) {
    const remedy = 'give it more, or lower --memtable-size-mb and --block-cache-size-mb';
    logger.warn(fields, `under load this node may need more memory than it has: ${remedy}`);
  } else if (defaultSizes(machine).memoryShare < 1) logger.info(fields, 'the default sizes follow the memory limit');
}
