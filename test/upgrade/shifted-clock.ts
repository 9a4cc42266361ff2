// `node --import=shifted-clock.ts?ms=N` moves the wall clock of Cairn, which is Date.now, by N ms.
const shiftMs = Number(new URL(import.meta.url).searchParams.get('ms'));
const now = Date.now.bind(Date);
Date.now = () => now() + shiftMs;
