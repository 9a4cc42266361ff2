import type { IndexCalls } from '../../../../src/server/api/operations/data-calls.ts';
import type { IndexJson } from '../../../../src/base/query-json.ts';
import type { IndexDefinition } from '../../../../src/database/commands/index-rows.ts';
import {
  indexNotFound,
  parseIndexDefinition,
  withDefinition,
} from '../../../../src/database/index-catalog/index-definitions.ts';

/** The indexes of a cluster without partitions: they can be created and listed, and have no rows. */
export function memoryIndexes(): IndexCalls {
  let all: readonly IndexDefinition[] = [];
  const described = ({ name, prefix, fields }: IndexDefinition): IndexJson => {
    return { name, prefix, fields, state: 'ready', readyPartitions: 0, partitions: 0 };
  };
  const get = async (name: string): Promise<IndexJson> => {
    const found = all.find((each) => each.name === name);
    if (found === undefined) throw indexNotFound(name);
    return described(found);
  };
  return {
    list: async () => all.map(described),
    get,
    findIdentical: async () => null,
    async create(name, definition) {
      const next = withDefinition(all, { ...parseIndexDefinition(name, definition), id: 1 });
      all = next ?? all;
      return get(name);
    },
    async remove(name) {
      const before = all.length;
      all = all.filter((each) => each.name !== name);
      return { name, deleted: all.length < before };
    },
  };
}
