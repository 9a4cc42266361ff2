/** A wrong header must not hold a feed back until its history is gone. */
export const MAX_RETRY_AFTER_MS = 3_600_000;

/** The pause that `Retry-After` asks for, in seconds or as a date. Null without a valid one. */
export function retryAfterMs(text: string | undefined, date: string | undefined, nowMs: number): number | null {
  if (text === undefined) return null;
  // The receiver means the date by its own clock, which its header `Date` shows.
  const pauseMs = /^\d+$/.test(text) ? Number(text) * 1000 : dateMs(text) - (dateMs(date ?? '') || nowMs);
  return Number.isNaN(pauseMs) ? null : Math.min(Math.max(pauseMs, 0), MAX_RETRY_AFTER_MS);
}

/** All three forms of RFC 9110 begin with a day's name and are in GMT. The oldest does not say so. */
function dateMs(text: string): number {
  if (!/^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun).* \d\d:\d\d:\d\d /.test(text)) return Number.NaN;
  return Date.parse(/:\d\d \d{4}$/.test(text) ? `${text} GMT` : text);
}
