// The profiles of a professional network: large, nested documents. Most of their bytes are text in one of five languages,
// with line breaks and quotes, which JSON escapes.

import { Choices, scattered, Timeline, type Load } from './load.ts';

const LANGUAGES = Object.entries({
  de: 'für über Größe Qualität Lösung Büro führen täglich Gespräch Kunden Erfahrung zuverlässig und mit Prüfung 🙂',
  fr: 'équipe été développé qualité où déjà réseau à très créer expérience clients et avec société 🚀',
  uk: 'робота команда досвід якість місто проєкт щодня клієнти мережа дані рішення та для новий ринок 🎉',
  ja: '仕事 経験 品質 東京 開発 毎日 お客様 チーム 設計 改善 について そして 新しい 担当しました 市場 🌸',
  en: 'work team experience quality café project daily customers network résumé and with new market “remote” 👍',
}).map(([locale, words]) => ({ locale, words: words.split(' ') }));
const FIRST_NAMES = ['Zoë', 'Jürgen', 'Éloïse', 'Олена', 'Łukasz', '美咲', 'José', 'Ayşe', 'Søren', 'Ngọc'];
const LAST_NAMES = ['Müller', 'Lefèvre', 'Шевченко', '佐藤', 'Núñez', 'Yılmaz', 'Smith', 'Dvořák'];
const TOWNS = ['Köln', 'Orléans', 'Львів', '京都', 'São Paulo'];
const PLANS = ['free', 'free', 'free', 'plus', 'business'];
const CITIES = 100;
const SKILLS = 200;
const COMPANIES = 500;
const CARD = ['name', 'headline', 'address.city', 'followers'];
const TIMELINE = new Timeline(1800);

const emailOf = (number: number): string => `member${number}@mail${number % 40}.example`;
const cityOf = (number: number): string => `${TOWNS[number % TOWNS.length]} ${number}`;

function documentOf(number: number): object {
  const choices = new Choices(number);
  const { locale, words } = choices.oneOf(LANGUAGES);
  const text = (lines: number): string =>
    `${choices.list(lines, lines, () => choices.words(words, 12)).join('.\n')} "${choices.oneOf(words)}"`;
  const job = (): object => ({
    company: `Société ${choices.below(COMPANIES)}`,
    title: choices.words(words, 3),
    years: 1 + choices.below(10),
    summary: text(4),
  });
  const post = (): object => ({
    at: TIMELINE.timeOf(number + choices.below(10_000)),
    text: text(4),
    reactions: { likes: choices.below(500), replies: choices.below(40) },
  });
  return {
    email: emailOf(number),
    name: `${choices.oneOf(FIRST_NAMES)} ${choices.oneOf(LAST_NAMES)} ${number}`,
    headline: choices.words(words, 6),
    about: text(10),
    address: {
      city: cityOf(choices.below(CITIES)),
      location: [choices.below(9000) / 100, choices.below(18_000) / 100],
    },
    skills: choices.list(3, 7, () => `skill${choices.below(SKILLS)}`),
    jobs: choices.list(2, 6, job),
    posts: choices.list(6, 12, post),
    settings: { locale, notifications: { email: choices.below(2) === 0, digest: 'weekly' } },
    plan: choices.oneOf(PLANS),
    followers: choices.below(1 + choices.below(50_000)),
    joinedAt: TIMELINE.timeOf(number),
  };
}

export const profiles: Load = {
  name: 'profiles',
  count: 20_000,
  bytes: 8000,
  documentOf,
  indexes: [['email'], ['name'], ['address.city', 'followers'], ['skills[]']],
  calls: {
    email: {
      title: 'one profile by its e-mail address',
      request: (turn, count) => ({ kind: 'find', filter: { email: emailOf(scattered(turn, count)) } }),
    },
    names: {
      title: 'four fields of 10 names that begin with a text',
      request(turn) {
        const choices = new Choices(turn);
        const name = { $regex: `^${choices.oneOf(FIRST_NAMES)} ${choices.oneOf(LAST_NAMES).slice(0, 2)}` };
        return { kind: 'find', filter: { name }, sort: ['name'], limit: 10, fields: CARD };
      },
    },
    skill: {
      title: 'four fields of the 500 profiles with a skill',
      request: (turn) => ({ kind: 'find', filter: { skills: `skill${scattered(turn, SKILLS)}` }, fields: CARD }),
    },
    city: {
      title: 'the 200 profiles of a city',
      request: (turn) => ({ kind: 'find', filter: { 'address.city': cityOf(scattered(turn, CITIES)) } }),
    },
    count: {
      title: 'count the paying members of a city',
      request: (turn) => ({
        kind: 'count',
        filter: { 'address.city': cityOf(scattered(turn, CITIES)), plan: { $in: ['plus', 'business'] } },
      }),
    },
    locales: {
      title: 'scan: the followers of each language',
      request: () => ({ kind: 'group', filter: {}, by: 'settings.locale', sum: 'followers' }),
    },
    company: {
      title: "scan: four fields of a company's long-time staff",
      request(turn) {
        const job = { company: `Société ${scattered(turn, COMPANIES)}`, years: { $gte: 5 } };
        return { kind: 'find', filter: { jobs: { $elemMatch: job } }, fields: CARD };
      },
    },
    pattern: {
      title: 'scan: count the texts that match a pattern',
      request: () => ({ kind: 'count', filter: { about: { $regex: '(?i)qualit(ät|é) (prüfung|réseau)' } } }),
    },
    update: {
      title: 'update the 200 profiles of a city',
      request: (turn) => ({
        kind: 'update',
        filter: { 'address.city': cityOf(scattered(turn, CITIES)) },
        update: { $set: { 'settings.invitation': `Soirée ${turn}` } },
      }),
    },
  },
};
