import type { ExplanationJson, IndexDefinitionJson, PlanJson } from '../../base/query-json.ts';
import { elements, members } from '../json/text.ts';
import { readQuery } from './keys.ts';
import { ApiError, request } from './request.ts';

export const QUERY_PATHS = { find: '/api/v1/query', aggregate: '/api/v1/aggregate' } as const;

export interface FoundItem {
  /** The key, or its bytes in base64 if they are not UTF-8. */
  readonly key: string;
  readonly isText: boolean;
  /** JSON with every digit. */
  readonly value: string;
}

export interface ItemPage {
  readonly items: readonly FoundItem[];
  readonly cursor: string | null;
  readonly plan: PlanJson;
}

/** All of it is JSON with every digit. */
export interface Group {
  readonly by: readonly string[];
  readonly count: string;
  readonly values: ReadonlyMap<string, string>;
}

export interface Groups {
  readonly groups: readonly Group[];
  readonly plan: PlanJson;
}

export async function findItems(body: string, signal: AbortSignal): Promise<ItemPage> {
  const answer = members(await post(QUERY_PATHS.find, body, signal));
  return {
    items: elements(answer.get('items')!).map(foundItem),
    cursor: JSON.parse(answer.get('cursor') ?? 'null') as string | null,
    plan: JSON.parse(answer.get('plan')!) as PlanJson,
  };
}

function foundItem(text: string): FoundItem {
  const item = members(text);
  const key = JSON.parse(item.get('key') ?? item.get('keyBase64')!) as string;
  return { key, isText: item.has('key'), value: item.get('value')! };
}

export async function readGroups(body: string, signal: AbortSignal): Promise<Groups> {
  const answer = members(await post(QUERY_PATHS.aggregate, body, signal));
  const groups = elements(answer.get('groups')!).map((text): Group => {
    const group = members(text);
    return { by: elements(group.get('by')!), count: group.get('count')!, values: members(group.get('values')!) };
  });
  return { groups, plan: JSON.parse(answer.get('plan')!) as PlanJson };
}

/** `body` has `"explain":true`. */
export async function readExplanation(path: string, body: string, signal: AbortSignal): Promise<ExplanationJson> {
  return JSON.parse(await post(path, body, signal)) as ExplanationJson;
}

async function post(path: string, body: string, signal: AbortSignal): Promise<string> {
  return (await request('POST', path + readQuery({}), { body, signal, isRead: true })).text();
}

/** The index that would help a query that was too slow. */
export function suggestedIndexOf(error: unknown): IndexDefinitionJson | undefined {
  return error instanceof ApiError ? (error.details['suggestedIndex'] as IndexDefinitionJson | undefined) : undefined;
}
