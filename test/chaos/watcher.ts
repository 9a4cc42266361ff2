import type { Watched, WatchedEvent } from '../../sim/checkers/watched.ts';
import { HistoryGoneError, UnavailableError, type CairnClient } from '../../src/client/index.ts';
import type { NodePlace } from './cluster.ts';
import { sleep } from './system.ts';

const PAUSE_MS = 100;
const UP_TO_DATE_MS = 30_000;

/** What a client is told: a change of a key, or that everything up to a revision was told. */
export type Told =
  | Pick<WatchedEvent, 'kind' | 'key' | 'value' | 'revision'>
  | { readonly kind: 'progress'; readonly revision: number }
  /** The connection was lost. What came behind the last progress comes again. */
  | { readonly kind: 'lost' };

/** Follows some keys for a client. Rejects with HistoryGoneError if it has to begin anew. */
export type Follow = (prefix: string, signal: AbortSignal) => AsyncIterable<Told>;

type Story = { -readonly [Name in keyof Watched]: Watched[Name] } & { events: WatchedEvent[] };

/** Keeps what a watch of the keys with a prefix has told, for the checker. */
export class ChaosWatcher {
  readonly stories: Story[] = [];
  readonly #client: number;
  readonly #prefix: string;
  readonly #end = new AbortController();
  readonly #running: Promise<void>;

  constructor(client: number, prefix: string, follow: Follow) {
    this.#client = client;
    this.#prefix = prefix;
    this.#running = this.#run(follow);
    // `finish` reports it.
    this.#running.catch(() => undefined);
  }

  /** Waits until everything up to this revision was told. False if it was not in time. */
  async finish(revision: number): Promise<boolean> {
    const endMs = performance.now() + UP_TO_DATE_MS;
    const told = (): number => this.stories.at(-1)?.told ?? 0;
    while (told() < revision && performance.now() < endMs) await Promise.race([this.#running, sleep(PAUSE_MS)]);
    this.#end.abort();
    await this.#running;
    return told() >= revision;
  }

  async #run(follow: Follow): Promise<void> {
    const { signal } = this.#end;
    while (!signal.aborted) {
      let story: Story | null = null;
      try {
        for await (const told of follow(this.#prefix, signal)) {
          if (story !== null) hear(story, told, this.#prefix);
          else if (told.kind === 'progress') {
            const { revision } = told;
            const range = { startKey: '', endKey: null, from: revision, told: revision };
            story = { client: this.#client, ...range, events: [] };
            this.stories.push(story);
          }
        }
      } catch (error) {
        if (signal.aborted) return;
        // A watch that has not begun fails as other calls do.
        const mayBeginAnew = error instanceof HistoryGoneError || (error instanceof UnavailableError && story === null);
        if (!mayBeginAnew) throw error;
        await sleep(PAUSE_MS);
      }
    }
  }
}

function hear(story: Story, told: Told, prefix: string): void {
  if (told.kind === 'lost') story.events = story.events.filter(({ revision }) => revision <= story.told);
  else if (told.kind === 'progress') story.told = Math.max(story.told, told.revision);
  else story.events.push({ ...told, key: told.key.slice(prefix.length), toldBefore: story.told });
}

/** The product's own client. It reconnects by itself. */
export function followByClient(client: CairnClient): Follow {
  return async function* (prefix, signal) {
    for await (const event of client.watch<string>({ prefix, progress: true, signal })) {
      const { type, key, value = null, revision } = event;
      if (type === 'progress') yield { kind: 'progress', revision };
      else if (type !== 'state' && type !== 'live') yield { kind: type, key, value, revision };
    }
  };
}

/** Server-sent events, as a browser follows them: through one node after the other. */
export function followByHttp(places: readonly NodePlace[]): Follow {
  return async function* (prefix, signal) {
    let lastId = '';
    for (let place = 0; !signal.aborted; place = (place + 1) % places.length) {
      const { host, httpPort } = places[place]!;
      const headers = lastId === '' ? {} : { 'last-event-id': lastId };
      const url = `http://${host}:${httpPort}/api/v1/watch?prefix=${encodeURIComponent(prefix)}`;
      try {
        const response = await fetch(url, { headers, signal });
        if (response.status === 410) throw new HistoryGoneError('history_gone', await response.text(), 'refused');
        if (response.status === 200) {
          for await (const { event, data, id } of eventsOf(response)) {
            if (event === 'lagging') throw new HistoryGoneError('history_gone', data, 'refused');
            const { key = '', value = null, revision = 0 } = JSON.parse(data) as Partial<WatchedEvent>;
            if (event === 'put' || event === 'delete' || event === 'expire')
              yield { kind: event, key, value, revision };
            if (id === '') continue;
            lastId = id;
            yield { kind: 'progress', revision: Number(id) };
          }
        }
      } catch (error) {
        if (signal.aborted || error instanceof HistoryGoneError) throw error;
      }
      yield { kind: 'lost' };
      await sleep(PAUSE_MS);
    }
  };
}

interface ServerSentEvent {
  event: string;
  data: string;
  id: string;
}

async function* eventsOf(response: Response): AsyncIterable<ServerSentEvent> {
  let text = '';
  for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
    text += chunk;
    const events = text.split('\n\n');
    text = events.pop()!;
    for (const lines of events) {
      const found: ServerSentEvent = { event: '', data: '', id: '' };
      for (const line of lines.split('\n')) {
        const colon = line.indexOf(': ');
        const name = line.slice(0, colon);
        if (name === 'event' || name === 'data' || name === 'id') found[name] = line.slice(colon + 2);
      }
      if (found.event !== '') yield found;
    }
  }
}
