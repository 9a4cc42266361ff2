// The events of a web site: small, flat documents, one every five seconds.

import { Choices, scattered, Timeline, type Load } from './load.ts';

const TYPES = ['view', 'view', 'view', 'view', 'view', 'click', 'click', 'search', 'purchase', 'error'];
const SECTIONS = ['products', 'articles', 'account', 'help', 'cart'];
const COUNTRIES = ['BR', 'DE', 'FR', 'GB', 'ID', 'IN', 'JP', 'MX', 'NG', 'US'];
const BROWSERS = ['Chrome 141', 'Chrome 142', 'Firefox 144', 'Safari 26'];
const EVENTS_PER_USER = 100;
const TIMELINE = new Timeline(5);

const userAt = (turn: number, count: number): string => `u${scattered(turn, count / EVENTS_PER_USER)}`;

function documentOf(number: number, count: number): object {
  const choices = new Choices(number);
  const type = choices.oneOf(TYPES);
  return {
    at: TIMELINE.timeOf(number),
    type,
    user: `u${choices.below(count / EVENTS_PER_USER)}`,
    session: choices.list(3, 3, () => choices.below(2 ** 32).toString(16)).join(''),
    path: `/${choices.oneOf(SECTIONS)}/${choices.below(100)}`,
    status: type === 'error' ? choices.oneOf([404, 500, 503]) : 200,
    durationMs: 5 + choices.below(1 + choices.below(3000)),
    country: choices.oneOf(COUNTRIES),
    browser: choices.oneOf(BROWSERS),
    mobile: choices.below(2) === 0,
  };
}

export const events: Load = {
  name: 'events',
  count: 500_000,
  bytes: 200,
  documentOf,
  indexes: [['user', 'at'], ['at'], ['type', 'at']],
  calls: {
    latest: {
      title: "a user's latest 20 events",
      request: (turn, count) => ({ kind: 'find', filter: { user: userAt(turn, count) }, sort: ['-at'], limit: 20 }),
    },
    export: {
      title: 'the 4,320 events of six hours',
      request: (turn, count) => ({ kind: 'find', filter: { at: TIMELINE.period(6, turn, count) }, sort: ['at'] }),
    },
    count: {
      title: 'count the purchases of a week',
      request: (turn, count) => ({
        kind: 'count',
        filter: { type: 'purchase', at: TIMELINE.period(168, turn, count) },
      }),
    },
    hours: {
      title: 'the events of a day, grouped by the hour',
      request: (turn, count) => ({
        kind: 'group',
        filter: { at: TIMELINE.period(24, turn, count) },
        by: { path: 'at', chars: 13 },
        sum: 'durationMs',
      }),
    },
    failures: {
      title: 'scan: count the failures in a country',
      request: (turn) => ({
        kind: 'count',
        filter: { country: COUNTRIES[turn % COUNTRIES.length]!, status: { $gte: 500 } },
      }),
    },
    paths: {
      title: 'scan: the time spent on each path',
      request: () => ({ kind: 'group', filter: {}, by: 'path', sum: 'durationMs' }),
    },
    pattern: {
      title: 'scan: the 10 slowest paths that match a pattern',
      request: () => ({
        kind: 'find',
        filter: { path: { $regex: '^/(cart|account)/' } },
        sort: ['-durationMs', '-at'],
        limit: 10,
      }),
    },
    update: {
      title: "update a user's 100 events",
      request: (turn, count) => ({
        kind: 'update',
        filter: { user: userAt(turn, count) },
        update: { $set: { session: `erased-${turn}` } },
      }),
    },
  },
};
