import assert from 'node:assert/strict';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import type { KubeApiserver, KubeResponse } from '../../../bench/runner/kube-apiserver.ts';
import { until } from '../../integration/data-directory.ts';

const WRITERS = 3;
const OBJECTS_PER_PHASE = 6;
/** The writers leave CPU time for a node that starts. */
const PAUSE_MS = 30;

interface KubeObject {
  readonly metadata: { readonly name: string; readonly resourceVersion: string };
}

interface KubeList extends KubeObject {
  readonly items: readonly KubeObject[];
}

interface WatchEvent {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED' | 'ERROR';
  readonly object: KubeObject & { readonly code?: number };
}

/** What the apiserver has acknowledged for one object. */
interface Lifecycle {
  readonly created: KubeObject;
  readonly patched: KubeObject;
  readonly isDeleted: boolean;
}

/** Writers and a watch of one resource. Each object is created and patched, and every second object is deleted. */
export class ResourceLoad {
  /** The revision at which the watch had to begin again after 410 Gone, or 0. */
  relistedAt = 0;
  readonly #server: KubeApiserver;
  readonly #url: string;
  readonly #lifecycles: Lifecycle[] = [];
  readonly #events: WatchEvent[] = [];
  readonly #written = Array.from({ length: WRITERS }, () => 0);
  #writers: readonly Promise<void>[] = [];
  #watchedRevision = 0;
  #isWriting = true;
  #failure: unknown = null;

  private constructor(server: KubeApiserver, resource: string) {
    this.#server = server;
    this.#url = `/api/v1/namespaces/default/${resource}`;
  }

  static async start(server: KubeApiserver, resource: string): Promise<ResourceLoad> {
    const load = new ResourceLoad(server, resource);
    const fail = (error: unknown): void => void (load.#failure ??= error);
    load.#watchedRevision = revisionOf(await load.#list());
    load.#watch().catch(fail);
    load.#writers = load.#written.map((_, writer) => load.#write(writer).catch(fail));
    return load;
  }

  /** Resolves when each writer has written some more objects. */
  async advance(): Promise<void> {
    const goals = this.#written.map((count) => count + OBJECTS_PER_PHASE);
    await this.#until('the writers advance', () => goals.every((goal, writer) => this.#written[writer]! >= goal));
  }

  /** Stops the writers, and waits for the last event. */
  async finish(): Promise<void> {
    this.#isWriting = false;
    await Promise.all(this.#writers);
    const { patched } = await this.#writeObject('last', false);
    await this.#until('the watch has the last event', () => this.#watchedRevision >= revisionOf(patched));
  }

  /** Returns the number of events. */
  checkEvents(): number {
    const byName = new Map<string, (KubeObject | string)[]>();
    let previous = 0;
    for (const { type, object } of this.#events) {
      const { name } = object.metadata;
      assert.ok(revisionOf(object) > previous, `${this.#url}: ${type} of ${name} is out of order`);
      previous = revisionOf(object);
      // The response to a deletion has no revision to compare.
      byName.set(name, [...(byName.get(name) ?? []), type, ...(type === 'DELETED' ? [] : [object])]);
    }
    for (const { created, patched, isDeleted } of this.#lifecycles) {
      if (revisionOf(created) <= this.relistedAt) continue;
      const expected = ['ADDED', created, 'MODIFIED', patched, ...(isDeleted ? ['DELETED'] : [])];
      assert.deepEqual(byName.get(created.metadata.name), expected);
    }
    return this.#events.length;
  }

  async checkObjects(): Promise<void> {
    const kept = this.#lifecycles.filter(({ isDeleted }) => !isDeleted).map(({ patched }) => patched);
    const byName = (objects: readonly KubeObject[]): object =>
      Object.fromEntries(objects.map(({ metadata }) => [metadata.name, metadata]));
    assert.deepEqual(byName((await this.#list()).items), byName(kept));
    // The watch cache may serve a list, but the store serves each single object.
    for (const object of kept) assert.deepEqual(await this.#object('GET', `/${object.metadata.name}`), object);
  }

  async #write(writer: number): Promise<void> {
    while (this.#isWriting) {
      const i = this.#written[writer]!;
      await this.#writeObject(`writer-${writer}-${i}`, i % 2 === 0);
      this.#written[writer] = i + 1;
      await sleep(PAUSE_MS);
    }
  }

  /** A failed attempt may have taken effect. Its retry then changes nothing, so each step causes exactly one event. */
  async #writeObject(name: string, isDeleted: boolean): Promise<Lifecycle> {
    const creation = await this.#call('POST', '', { metadata: { name }, data: { payload: btoa(name.repeat(50)) } });
    const existed = creation.isRetry && creation.status === 409;
    const created = existed ? await this.#object('GET', `/${name}`) : objectOf(creation);
    const patched = await this.#object('PATCH', `/${name}`, { metadata: { labels: { patched: 'yes' } } });
    if (isDeleted) {
      const { status, body, isRetry } = await this.#call('DELETE', `/${name}`);
      assert.ok(status === 200 || (isRetry && status === 404), body);
    }
    const lifecycle = { created, patched, isDeleted };
    this.#lifecycles.push(lifecycle);
    return lifecycle;
  }

  /** Resumes after each interruption, as a controller does. Rejects when the apiserver stops. */
  async #watch(): Promise<void> {
    for (;;) {
      const input = await this.#server.open('GET', `${this.#url}?watch=true&resourceVersion=${this.#watchedRevision}`);
      for await (const line of createInterface({ input })) {
        if (input.statusCode === 200) await this.#receive(JSON.parse(line) as WatchEvent);
      }
      await sleep(PAUSE_MS);
    }
  }

  async #receive(event: WatchEvent): Promise<void> {
    if (event.type !== 'ERROR') {
      this.#events.push(event);
      this.#watchedRevision = revisionOf(event.object);
    } else if (event.object.code === 410) {
      this.relistedAt = this.#watchedRevision = revisionOf(await this.#list());
    }
  }

  async #list(): Promise<KubeList> {
    return (await this.#object('GET', '')) as KubeList;
  }

  async #object(method: string, path: string, body?: object): Promise<KubeObject> {
    return objectOf(await this.#call(method, path, body));
  }

  /** Retries while the store is unavailable. */
  async #call(method: string, path: string, body?: object): Promise<KubeResponse & { readonly isRetry: boolean }> {
    const attempts: KubeResponse[] = [];
    await until(`the apiserver serves ${method} ${this.#url}${path}`, async () => {
      const response = await this.#server.call(method, this.#url + path, body);
      attempts.push(response);
      return response.status < 500 && response.status !== 429;
    });
    return { ...attempts.at(-1)!, isRetry: attempts.length > 1 };
  }

  #until(what: string, holds: () => boolean): Promise<void> {
    return until(`${this.#url}: ${what}`, () => {
      assert.ifError(this.#failure);
      return holds();
    });
  }
}

function objectOf({ status, body }: KubeResponse): KubeObject {
  assert.ok(status === 200 || status === 201, body);
  return JSON.parse(body) as KubeObject;
}

function revisionOf({ metadata }: KubeObject): number {
  return Number(metadata.resourceVersion);
}
