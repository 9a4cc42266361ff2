import type { JSX } from 'preact';

/** Lines on a grid of 16 by 16. */
const PATHS = {
  chevron: 'M6 3.5 10.5 8 6 12.5',
  close: 'M4 4l8 8M12 4l-8 8',
  plus: 'M8 3v10M3 8h10',
  search: 'M7 11.5a4.5 4.5 0 1 0 0-9 4.5 4.5 0 0 0 0 9zM10.4 10.4 14 14',
  code: 'M5.5 4.5 2 8l3.5 3.5M10.5 4.5 14 8l-3.5 3.5',
  copy: 'M5.5 5.5v-3h8v8h-3M2.5 5.5h8v8h-8z',
  check: 'M3 8.5 6.5 12 13 4.5',
  trash: 'M2.5 4.5h11M6 4.5v-2h4v2M4 4.5l.7 9h6.6l.7-9M6.7 7v4M9.3 7v4',
  previous: 'M11.5 3.5 6 8l5.5 4.5zM4 3.5v9',
  next: 'M4.5 3.5 10 8l-5.5 4.5zM12 3.5v9',
  restore: 'M2.5 3v3.5H6M2.9 6.3A5.5 5.5 0 1 1 2.6 9.5',
  pulse: 'M1.5 8.5h3l2-5.5 3 10 2-4.5h3',
  sun: 'M8 10.8a2.8 2.8 0 1 0 0-5.6 2.8 2.8 0 0 0 0 5.6zM8 1.5v1.3M8 13.2v1.3M1.5 8h1.3M13.2 8h1.3M3.4 3.4l.9.9M11.7 11.7l.9.9M12.6 3.4l-.9.9M4.3 11.7l-.9.9',
  moon: 'M13 9.7A5.6 5.6 0 0 1 6.3 3 5.6 5.6 0 1 0 13 9.7z',
  screen: 'M2 3h12v8H2zM6 13.5h4',
  lock: 'M4 7.5h8v6H4zM5.5 7.5V5a2.5 2.5 0 0 1 5 0v2.5',
  unlock: 'M4 7.5h8v6H4zM5.5 7.5V5a2.5 2.5 0 0 1 4.9-.7',
  user: 'M8 8a2.7 2.7 0 1 0 0-5.4A2.7 2.7 0 0 0 8 8zM2.8 13.6c.6-2.4 2.6-3.6 5.2-3.6s4.6 1.2 5.2 3.6',
  warning: 'M8 2.2 14.5 13.5h-13zM8 6.3v3.4M8 11.4v.4',
  refresh: 'M13.5 3v3.5H10M13.1 6.3A5.5 5.5 0 1 0 13.4 9.5',
  pause: 'M5.5 3.5v9M10.5 3.5v9',
  play: 'M5 3.2v9.6L12.5 8z',
  back: 'M13 8H3M7 4 3 8l4 4',
  key: 'M5.2 11.5a2.7 2.7 0 1 0 0-5.4 2.7 2.7 0 0 0 0 5.4zM7.6 7.8 13.5 4M11 5.7l1.4 2.1',
  save: 'M8 2.5v7.5M4.8 7 8 10.2 11.2 7M2.5 13.5h11',
  upload: 'M8 10.2V2.7M4.8 5.7 8 2.5l3.2 3.2M2.5 13.5h11',
  home: 'M2.5 7.5 8 2.8l5.5 4.7M4 6.5v7h8v-7',
} as const;

export type IconName = keyof typeof PATHS;

export function Icon({ name, size = 16 }: { readonly name: IconName; readonly size?: number }): JSX.Element {
  return (
    <svg
      class={`icon icon-${name}`}
      width={size}
      height={size}
      viewBox="0 0 16 16"
      fill="none"
      stroke="currentColor"
      stroke-width="1.4"
      stroke-linecap="round"
      stroke-linejoin="round"
      aria-hidden="true"
    >
      <path d={PATHS[name]} />
    </svg>
  );
}

/** Three stones on each other: a cairn. */
export function Logo(): JSX.Element {
  return (
    <svg class="logo" width="22" height="22" viewBox="0 0 24 24" aria-hidden="true">
      <ellipse cx="12" cy="5.5" rx="4" ry="2.7" opacity=".55" />
      <ellipse cx="12.6" cy="11.6" rx="6.6" ry="3" opacity=".78" />
      <ellipse cx="11.6" cy="18.4" rx="9.6" ry="3.4" />
    </svg>
  );
}
