import type { Role, Rule } from '../../base/roles.js';
import { visible } from '../parts/text.js';

/** What a role allows, in one line. */
export function roleText({ allow, rateLimit }: Role): string {
  const parts = [...allow.map(ruleText), ...(rateLimit === undefined ? [] : [`at most ${rateLimit}`])];
  return parts.join(' · ') || 'Allows nothing';
}

function ruleText(rule: Rule): string {
  if ('cluster' in rule) return rule.cluster.join(', ');
  const rights = rule.rights.join(', ');
  if ('key' in rule) return `${rights}: key ${visible(rule.key)}`;
  return `${rights}: ${rule.prefix === '' ? 'all keys' : `prefix ${visible(rule.prefix)}`}`;
}
