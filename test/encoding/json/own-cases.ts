// Cairn's own cases for JSON Patch (RFC 6902) and JSON Merge Patch (RFC 7396). They run without the
// public data.
import type { PatchCase } from './cases.ts';

/** The value, the patch, and the result. Without a result the patch must fail. */
type Row = readonly [document: string, patch: string, result?: string];

const ORDER = '{"id":7,"lines":["tea","jam"],"ship":{"to":"Oslo"}}';
const order = (change: object): string => JSON.stringify({ ...(JSON.parse(ORDER) as object), ...change });

const JSON_PATCHES: readonly Row[] = [
  [ORDER, '[]', ORDER],
  [ORDER, '[{"op":"add","path":"/paid","value":null}]', order({ paid: null })],
  [ORDER, '[{"op":"add","path":"/id","value":8}]', order({ id: 8 })],
  [ORDER, '[{"op":"add","path":"/lines/0","value":"oat"}]', order({ lines: ['oat', 'tea', 'jam'] })],
  [ORDER, '[{"op":"add","path":"/lines/2","value":["oat"]}]', order({ lines: ['tea', 'jam', ['oat']] })],
  [ORDER, '[{"op":"add","path":"/lines/-","value":"oat"}]', order({ lines: ['tea', 'jam', 'oat'] })],
  [ORDER, '[{"op":"add","path":"","value":[1]}]', '[1]'],
  [ORDER, '[{"op":"add","path":"/","value":1}]', order({ '': 1 })],
  [ORDER, '[{"op":"add","path":"/km~1h~01","value":1}]', order({ 'km/h~1': 1 })],
  [ORDER, '[{"op":"add","path":"/lines/3","value":"oat"}]'],
  [ORDER, '[{"op":"add","path":"/lines/-1","value":"oat"}]'],
  [ORDER, '[{"op":"add","path":"/bill/to","value":"Rome"}]'],
  [ORDER, '[{"op":"add","path":"/paid"}]'],
  [ORDER, '[{"op":"add","path":"paid","value":1}]'],
  [ORDER, '[{"op":"remove","path":"/lines/0"}]', order({ lines: ['jam'] })],
  [ORDER, '[{"op":"remove","path":"/ship/to"}]', order({ ship: {} })],
  [ORDER, '[{"op":"remove","path":"/lines/2"}]'],
  [ORDER, '[{"op":"remove","path":"/lines/01"}]'],
  [ORDER, '[{"op":"remove","path":"/paid"}]'],
  [ORDER, '[{"op":"replace","path":"/lines/1","value":{}}]', order({ lines: ['tea', {}] })],
  [ORDER, '[{"op":"replace","path":"","value":"void"}]', '"void"'],
  [ORDER, '[{"op":"replace","path":"/paid","value":true}]'],
  [ORDER, '[{"op":"move","from":"/lines/0","path":"/lines/1"}]', order({ lines: ['jam', 'tea'] })],
  [ORDER, '[{"op":"move","from":"/ship/to","path":"/city"}]', order({ ship: {}, city: 'Oslo' })],
  [ORDER, '[{"op":"move","from":"/id","path":"/id"}]', ORDER],
  [ORDER, '[{"op":"move","from":"/ship","path":"/ship/via"}]'],
  [ORDER, '[{"op":"move","path":"/id"}]'],
  [
    ORDER,
    '[{"op":"copy","from":"/ship","path":"/bill"},{"op":"replace","path":"/bill/to","value":"Rome"}]',
    order({ bill: { to: 'Rome' } }),
  ],
  [ORDER, '[{"op":"copy","from":"/paid","path":"/bill"}]'],
  [ORDER, '[{"op":"test","path":"/id","value":7.0}]', ORDER],
  [ORDER, '[{"op":"test","path":"","value":{"ship":{"to":"Oslo"},"lines":["tea","jam"],"id":7}}]', ORDER],
  [ORDER, '[{"op":"test","path":"/id","value":"7"}]'],
  [ORDER, '[{"op":"test","path":"/lines","value":["jam","tea"]}]'],
  [ORDER, '[{"op":"test","path":"/paid","value":null}]'],
  [ORDER, '[{"op":"increment","path":"/id","value":1}]'],
];

const MERGE_PATCHES: readonly Row[] = [
  [ORDER, '{}', ORDER],
  [ORDER, '{"id":8,"paid":true}', order({ id: 8, paid: true })],
  [ORDER, '{"id":null,"paid":null}', order({ id: undefined })],
  [ORDER, '{"lines":[null]}', order({ lines: [null] })],
  [ORDER, '{"ship":{"via":"sea"}}', order({ ship: { to: 'Oslo', via: 'sea' } })],
  [ORDER, '{"ship":{"to":null}}', order({ ship: {} })],
  [ORDER, '{"lines":{"first":"tea","second":null}}', order({ lines: { first: 'tea' } })],
  [ORDER, '[7]', '[7]'],
  [ORDER, 'null', 'null'],
  ['"void"', '{"id":{"old":null}}', '{"id":{}}'],
];

export const OWN_PATCH_CASES = [...casesOf('json', JSON_PATCHES), ...casesOf('merge', MERGE_PATCHES)];

function casesOf(format: PatchCase['format'], rows: readonly Row[]): PatchCase[] {
  return rows.map(([document, patch, result]) => ({
    name: `${format} patch ${patch}`,
    format,
    document: Buffer.from(document),
    patch: Buffer.from(patch),
    expected: result === undefined ? undefined : (JSON.parse(result) as unknown),
    mustFail: result === undefined,
  }));
}
