// The door of a source for its mirrors: the request `Mirror` of the binary protocol.

import { CairnError, errorOrThrow } from '../../base/errors.js';
import type { MirrorAnswer, MirrorFields } from '../../mirror/link.js';
import { PAGE_KINDS } from '../../mirror/page-queue.js';
import type { PageSource } from '../../mirror/page-source.js';
import type { MirrorCaller, Source } from '../../mirror/source.js';
import { PageStream } from '../binary/page-stream.js';
import { MirrorWrite } from '../forwarded/mirror-writes.js';
import type { Session } from './binary-request.js';
import type { Operation } from './operation.js';

/** The stream of each connection, so that a beat can ask it for progress. */
const streams = new WeakMap<Session, MirrorStream>();

export const MIRROR: Operation<'mirror'> = {
  label: 'mirror',
  traffic: 'other',
  routes: [],
  request: {
    cost: ({ follow, write }) => (write ? (validWrite(write)?.cost ?? 1) : follow ? 1 : 0),
    audited: ({ write }) => (write ? (validWrite(write)?.audited ?? {}) : {}),
    isForwarded: false,
    handle(session, { id }, fields) {
      const { source } = session;
      if (source === null) throw new CairnError('not_implemented', 'this node serves no mirrors');
      const caller = source.admit(session.identity, fields);
      if (fields.write) return forward(source, session, id, caller, MirrorWrite.of(fields.write));
      if (fields.follow) {
        const stream = new MirrorStream(id, fields.follow.credits ?? 0, session);
        if (!session.addStream(stream)) return;
        streams.set(session, stream);
        return stream.start(source.follow(caller, fields.follow));
      }
      session.began('write', -1);
      void answerOf(source, session, caller, fields)
        .then(
          (mirror) => session.answer({ id, mirror }),
          (error: unknown) => session.answerError(id, errorOrThrow(error)),
        )
        .finally(() => session.ended('write'));
    },
  },
};

function validWrite(bytes: Uint8Array): MirrorWrite | null {
  const write = MirrorWrite.of(bytes);
  return write instanceof CairnError ? null : write;
}

/** A mirror of another history would compare revisions that mean something else here. */
function forward(
  source: Source,
  session: Session,
  id: number,
  caller: MirrorCaller,
  write: MirrorWrite | CairnError,
): void {
  if (write instanceof CairnError) throw write;
  session.began('write', -1);
  void source
    .mustHaveHistory(caller)
    .then(
      () => write.run(session, id, caller.identity),
      (error: unknown) => session.answerError(id, errorOrThrow(error)),
    )
    .finally(() => session.ended('write'));
}

async function answerOf(
  source: Source,
  session: Session,
  caller: MirrorCaller,
  fields: MirrorFields,
): Promise<MirrorAnswer> {
  if (fields.beat) {
    const answer = await source.beat(caller, fields.beat);
    streams.get(session)?.hurry(answer.pulse!.instant!);
    return answer;
  }
  if (fields.fence) return source.fence(caller, fields.fence);
  // A request without a call asks whether this cluster is a source.
  await source.probe(caller);
  return {};
}

class MirrorStream extends PageStream {
  readonly #session: Session;
  #pages: PageSource | null = null;

  constructor(id: number, credits: number, session: Session) {
    super(id, credits, session);
    this.#session = session;
  }

  start(opening: Promise<PageSource>): void {
    this.begin(async () => {
      this.#pages = await opening;
      this.#session.watchBegan(this.id);
    });
  }

  hurry(revision: number): void {
    this.#pages?.hurry(revision);
  }

  /** The stream waits for its next page most of the time. This ends the wait. */
  override stop(): void {
    super.stop();
    this.close();
  }

  protected override async sendPage(): Promise<boolean> {
    const page = await this.#pages!.next();
    if (page === null || this.isStopped) return page === null;
    if (this.#session.isDraining)
      throw new CairnError('shutting_down', 'the node is shutting down; follow another one');
    this.#session.answer({ id: this.id, mirror: { page: { ...page, kind: PAGE_KINDS[page.kind] } } });
    return false;
  }

  protected override close(): void {
    this.#pages?.close();
  }
}
