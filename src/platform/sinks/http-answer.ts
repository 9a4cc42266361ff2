export interface AnswerHead {
  readonly status: number;
  /** The names are in lower case. */
  readonly headers: ReadonlyMap<string, string>;
}

/** The maximum number of bytes that are read of a response, including its headers. */
export const MAX_ANSWER_BYTES = 64 << 10;
const SWITCHING_PROTOCOLS = 101;
/** A bare LF also ends a line of the head (RFC 9112, section 2.2). */
const LINE_END = /\r?\n/;
const HEAD_END = /\r?\n\r?\n/;
/** A line that begins with white space continues the header before it (section 5.2). */
const FOLD = /\r?\n[ \t]+/g;

/**
 * Reads one answer of HTTP/1.1 (RFC 9112), and drops its body. The end of the body matters only
 * for the next request. So whatever is unusual about it just makes the connection `spent`.
 */
export class AnswerReader {
  /** Stays null if the response is not valid HTTP. */
  head: AnswerHead | null = null;
  /** `whole`: the connection can take another request. `spent`: it can't, and no more is read. */
  state: 'reading' | 'whole' | 'spent' = 'reading';
  /** What is not parsed yet, with a character for each byte. */
  #text = '';
  #bytes = 0;
  /** Infinity: the body ends with the connection. */
  #bodyBytes: number | 'chunked' = 0;
  #isLast = false;

  add(text: string): void {
    if (this.state !== 'reading') return void (this.state = 'spent');
    this.#text += text;
    while (this.head === null && this.#readHead());
    if (this.head !== null) this.#readBody();
    if ((this.#bytes += text.length) > MAX_ANSWER_BYTES) this.state = 'spent';
  }

  /** Returns whether it has taken a head, which may be an interim one such as 100 Continue. */
  #readHead(): boolean {
    const end = HEAD_END.exec(this.#text);
    if (end === null) {
      if (!'HTTP/1.'.startsWith(this.#text.slice(0, 7))) this.state = 'spent';
      return false;
    }
    const [first, ...lines] = this.#text.slice(0, end.index).replaceAll(FOLD, ' ').split(LINE_END);
    const [, minorVersion, code] = /^HTTP\/1\.([01]) ([1-9]\d\d)(?: |$)/.exec(first!) ?? [];
    const status = Number(code);
    if (code === undefined || status === SWITCHING_PROTOCOLS) {
      this.state = 'spent';
      return false;
    }
    this.#text = this.#text.slice(end.index + end[0].length);
    if (status < 200) return true;
    const headers = headersOf(lines);
    this.head = { status, headers };
    this.#bodyBytes = bodyBytesOf(this.head);
    this.#isLast = minorVersion === '0' || /close/i.test(headers.get('connection') ?? '');
    return true;
  }

  #readBody(): void {
    const end = this.#bodyBytes === 'chunked' ? this.#skipChunks() : this.#bodyBytes;
    if (this.#text.length >= end) this.state = this.#text.length > end || this.#isLast ? 'spent' : 'whole';
  }

  /** Returns where the body ends in the remaining text: Infinity if that is yet to come, -1 if it is malformed. */
  #skipChunks(): number {
    for (let lineEnd; (lineEnd = this.#text.indexOf('\r\n')) !== -1;) {
      const [size] = /^[0-9a-f]{1,8}(?=[;\s])/i.exec(this.#text) ?? [];
      if (size === undefined) return -1;
      const bytes = Number.parseInt(size, 16);
      if (bytes === 0) {
        const trailersEnd = this.#text.indexOf('\r\n\r\n', lineEnd);
        return trailersEnd === -1 ? Infinity : trailersEnd + 4;
      }
      const next = lineEnd + 2 + bytes + 2;
      if (this.#text.length < next) break;
      this.#text = this.#text.slice(next);
    }
    return Infinity;
  }
}

function headersOf(lines: readonly string[]): Map<string, string> {
  const headers = new Map<string, string>();
  for (const line of lines) {
    const colon = line.indexOf(':');
    if (colon === -1) continue;
    const [name, value] = [line.slice(0, colon).trimEnd().toLowerCase(), line.slice(colon + 1).trim()];
    const earlier = headers.get(name);
    headers.set(name, earlier === undefined ? value : `${earlier}, ${value}`);
  }
  return headers;
}

/** Returns -1 if the headers are malformed or contradict each other. */
function bodyBytesOf({ status, headers }: AnswerHead): number | 'chunked' {
  if (status === 204 || status === 304) return 0;
  const [encoding, length] = [headers.get('transfer-encoding'), headers.get('content-length')];
  if (encoding !== undefined) return encoding.toLowerCase() === 'chunked' && length === undefined ? 'chunked' : -1;
  if (length === undefined) return Infinity;
  return /^\d+$/.test(length) ? Number(length) : -1;
}
