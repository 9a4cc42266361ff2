import type { AccessChange } from '../api/access.js';
import { say } from '../parts/toasts.js';

/** Reports the change, and names the nodes on which it does not hold yet. */
export function sayChanged(text: string, { pending = [] }: AccessChange): void {
  say(pending.length === 0 ? text : `${text}. It does not hold on ${pending.join(', ')} yet.`);
}
