/*
 * Sends prepared requests to a server on 127.0.0.1, from one thread. The program
 * speaks just enough of three protocols to find the end of a response. It decodes no result, so a
 * request costs about the same CPU time for every store. bench/runner/replay.ts runs it.
 *
 *   replay http|grpc|mongodb PORT CONNECTIONS STREAMS SECONDS [RATE] < requests
 *
 * STREAMS  requests in flight on each connection. Only gRPC allows more than one.
 * SECONDS  above 0: reads all requests before the clock starts, and sends for at most this long.
 *          0: sends all requests as they arrive, to load a store. An HTTP request that an
 *          overloaded server rejects is then retried.
 * RATE     sends this many requests a second (open loop), and counts a latency from when the request was
 *          due. Needs one stream, and SECONDS above 0. Without RATE, each response causes the next request.
 *
 * Each request has a head of two little-endian uint32: its length, and the minimum length of a
 * correct response. A gRPC request is one byte that selects a method of `headers`, followed by the
 * length-prefixed message. The program ignores the server's flow control, so the gRPC requests in
 * flight on a connection must fit into the initial window of HTTP/2.
 *
 * Prints one line of JSON. Exits with 1 at the first response that is an error or too short.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum { MAX_CONNECTIONS = 256, MAX_STREAMS = 64, MAX_RETRIES = 100, MAX_LATENCIES = 1 << 24 };
enum { BUFFER_BYTES = 1 << 20, TIMEOUT_MS = 120000, RETRY_DELAY_US = 100000, ERROR_BYTES = 400 };

/* HTTP/2 (RFC 9113) and its header compression (RFC 7541). */
enum { DATA = 0, HEADERS = 1, RST_STREAM = 3, SETTINGS = 4, PING = 6, GOAWAY = 7, WINDOW_UPDATE = 8 };
enum { END_STREAM = 1, ACK = 1, END_HEADERS = 4 };
enum { FRAME_HEAD_BYTES = 9, MAX_FRAME_BYTES = 16384, INITIAL_WINDOW_BYTES = 65535, WINDOW_BYTES = 1 << 30 };
enum { METHODS = 3, HEADER_COUNT = 6, FIRST_DYNAMIC_INDEX = 62 };
static const char *const headers[HEADER_COUNT][2] = {
    {":path", "/etcdserverpb.KV/Range"}, {":path", "/etcdserverpb.KV/Put"},    {":path", "/etcdserverpb.KV/Txn"},
    {":authority", "127.0.0.1"},         {"content-type", "application/grpc"}, {"te", "trailers"},
};

struct call {
  uint32_t stream, request_bytes, min_response_bytes, response_bytes, retries;
  double sent_at;
};

struct connection {
  int fd;
  struct call calls[MAX_STREAMS];
  uint32_t next_stream, window_used;
  /* The position of each header in the dynamic table, counted from 1 in the order of insertion. */
  int header_positions[HEADER_COUNT], headers_inserted;
  size_t input_length, output_length;
  uint8_t input[BUFFER_BYTES], output[BUFFER_BYTES];
};

static enum { HTTP, GRPC, MONGODB } protocol;
static int streams, is_warming_up;
static FILE *requests;
static double stop_at, rate;
/* With a RATE: a ring of the connections that have no call. They take turns, so that none times out. */
static struct connection *idle[MAX_CONNECTIONS];
static long idle_first, idle_end;
static long started, finished, measured, retries;
static float latencies[MAX_LATENCIES];

static _Noreturn void fail(const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  vfprintf(stderr, format, arguments);
  exit(1);
}

static double seconds_of(clockid_t clock) {
  struct timespec t;
  clock_gettime(clock, &t);
  return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static uint32_t little_endian(const uint8_t *at) { return at[0] | at[1] << 8 | at[2] << 16 | (uint32_t)at[3] << 24; }

static uint32_t big_endian(const uint8_t *at) { return __builtin_bswap32(little_endian(at)); }

static size_t smaller(size_t a, size_t b) { return a < b ? a : b; }

static void append(struct connection *c, const void *bytes, size_t length) {
  if (c->output_length + length > BUFFER_BYTES) fail("the requests of a connection exceed %d bytes", BUFFER_BYTES);
  memcpy(c->output + c->output_length, bytes, length);
  c->output_length += length;
}

static void flush(struct connection *c) {
  for (size_t sent = 0; sent < c->output_length;) {
    ssize_t n = send(c->fd, c->output + sent, c->output_length - sent, MSG_NOSIGNAL);
    if (n < 0) fail("send: %m");
    sent += (size_t)n;
  }
  c->output_length = 0;
}

static void append_frame(struct connection *c, int type, int flags, uint32_t stream, const void *body, size_t length) {
  uint8_t head[] = {length >> 16, length >> 8, length, type, flags, stream >> 24, stream >> 16, stream >> 8, stream};
  append(c, head, sizeof head);
  append(c, body, length);
}

static void grant_window(struct connection *c, uint32_t bytes) {
  uint32_t increment = htonl(bytes);
  append_frame(c, WINDOW_UPDATE, 0, 0, &increment, sizeof increment);
}

/* Like a real client, sends the text of a header once on a connection, and its index from then on. */
static uint8_t *put_header(struct connection *c, uint8_t *at, int header) {
  if (c->header_positions[header] > 0) {
    *at++ = 0x80 | (FIRST_DYNAMIC_INDEX + c->headers_inserted - c->header_positions[header]);
    return at;
  }
  c->header_positions[header] = ++c->headers_inserted;
  *at++ = 0x40;
  for (int i = 0; i < 2; i++) {
    size_t length = strlen(headers[header][i]);
    *at++ = length;
    at = mempcpy(at, headers[header][i], length);
  }
  return at;
}

static void append_grpc(struct connection *c, struct call *call, const uint8_t *request, size_t length) {
  if (request[0] >= METHODS) fail("unknown gRPC method %d", request[0]);
  if (length * streams > INITIAL_WINDOW_BYTES) fail("gRPC requests of %zu bytes exceed the window", length);
  call->stream = c->next_stream;
  c->next_stream += 2;
  uint8_t block[256] = {0x83, 0x86}; /* :method POST, :scheme http */
  uint8_t *end = put_header(c, block + 2, request[0]);
  for (int header = METHODS; header < HEADER_COUNT; header++) end = put_header(c, end, header);
  append_frame(c, HEADERS, END_HEADERS, call->stream, block, end - block);
  for (size_t at = 1; at < length; at += MAX_FRAME_BYTES) {
    size_t part = smaller(length - at, MAX_FRAME_BYTES);
    append_frame(c, DATA, at + part == length ? END_STREAM : 0, call->stream, request + at, part);
  }
}

/* Does nothing when the time is over or no request is left. */
static void start_call(struct connection *c, struct call *call) {
  static uint8_t request[BUFFER_BYTES];
  uint8_t head[8];
  double now = seconds_of(CLOCK_MONOTONIC);
  if ((stop_at > 0 && now >= stop_at) || fread(head, sizeof head, 1, requests) != 1) return;
  uint32_t length = little_endian(head);
  if (length > BUFFER_BYTES || fread(request, length, 1, requests) != 1) fail("a request is too long or truncated");
  *call = (struct call){.request_bytes = length, .min_response_bytes = little_endian(head + 4), .sent_at = now};
  if (protocol == GRPC) append_grpc(c, call, request, length);
  else append(c, request, length);
  started++;
}

static void finish_call(struct connection *c, struct call *call, size_t response_bytes) {
  if (response_bytes < call->min_response_bytes)
    fail("expected a response of at least %u bytes, found %zu", call->min_response_bytes, response_bytes);
  finished++;
  if (is_warming_up) return;
  latencies[measured++ % MAX_LATENCIES] = seconds_of(CLOCK_MONOTONIC) - call->sent_at;
  if (rate > 0) idle[idle_end++ % MAX_CONNECTIONS] = c;
  else start_call(c, call);
}

/* Each take_ function returns the number of bytes that it has consumed, or 0 if it needs more. */
static size_t take_http(struct connection *c, const uint8_t *at, size_t length) {
  static const char length_header[] = "\r\nContent-Length:", last_chunk[] = "\r\n0\r\n\r\n";
  const uint8_t *head_end = memmem(at, length, "\r\n\r\n", 4);
  if (!head_end) return 0;
  size_t head_bytes = head_end + 4 - at;
  const char *header = strcasestr(strndupa((const char *)at, head_bytes), length_header);
  if (header && length < head_bytes + atol(header + strlen(length_header))) return 0;
  if (!header && memcmp(at + length - strlen(last_chunk), last_chunk, strlen(last_chunk))) return 0;
  int status = atoi((const char *)at + strlen("HTTP/1.1 "));
  int is_overload = status == 409 || status == 429 || status == 503 || status == 504;
  if (status == 200 || status == 201) {
    finish_call(c, c->calls, length - head_bytes);
  } else if (is_overload && stop_at == 0 && rate == 0 && c->calls->retries++ < MAX_RETRIES) {
    retries++;
    usleep(RETRY_DELAY_US);
    c->output_length = c->calls->request_bytes; /* The request is still in the buffer. */
  } else {
    fail("expected a success, found %.*s", (int)smaller(length, head_bytes + ERROR_BYTES), at);
  }
  return length;
}

static size_t take_mongodb(struct connection *c, const uint8_t *at, size_t length) {
  static const char error_member[] = "\2errmsg";
  if (length < 4 || length < little_endian(at)) return 0;
  const char *error = memmem(at, smaller(length, ERROR_BYTES), error_member, sizeof error_member);
  if (error) fail("expected a success, found %.*s", ERROR_BYTES, error + sizeof error_member + 4);
  finish_call(c, c->calls, length);
  return length;
}

/* A failed gRPC call has trailers but no DATA frame, so finish_call rejects it as too short. */
static size_t take_frame(struct connection *c, const uint8_t *at, size_t available) {
  if (available < FRAME_HEAD_BYTES) return 0;
  uint32_t length = big_endian(at) >> 8, type = at[3], flags = at[4], stream = big_endian(at + 5);
  if (available < FRAME_HEAD_BYTES + length) return 0;
  if (type == GOAWAY) fail("the server sent GOAWAY");
  if (type == SETTINGS && !(flags & ACK)) append_frame(c, SETTINGS, ACK, 0, "", 0);
  if (type == PING && !(flags & ACK)) append_frame(c, PING, ACK, 0, at + FRAME_HEAD_BYTES, length);
  if (type == DATA && (c->window_used += length) > WINDOW_BYTES / 2) {
    grant_window(c, c->window_used);
    c->window_used = 0;
  }
  for (struct call *call = c->calls; stream != 0 && call < c->calls + streams; call++) {
    if (call->stream != stream) continue;
    if (type == RST_STREAM) fail("the server reset a stream");
    if (type == DATA) call->response_bytes += length;
    if (type == HEADERS && (flags & END_STREAM)) {
      call->stream = 0;
      finish_call(c, call, call->response_bytes);
    }
  }
  return FRAME_HEAD_BYTES + length;
}

static void receive(struct connection *c) {
  if (c->input_length == BUFFER_BYTES) fail("a response exceeds %d bytes", BUFFER_BYTES);
  ssize_t n = read(c->fd, c->input + c->input_length, BUFFER_BYTES - c->input_length);
  if (n <= 0) fail("the server closed a connection");
  c->input_length += (size_t)n;
  size_t at = 0, taken;
  do {
    size_t length = c->input_length - at;
    taken = (protocol == HTTP ? take_http : protocol == GRPC ? take_frame : take_mongodb)(c, c->input + at, length);
    at += taken;
  } while (taken > 0);
  c->input_length -= at;
  memmove(c->input, c->input + at, c->input_length);
  flush(c);
}

static struct connection *open_connection(int port, int poll) {
  struct connection *c = calloc(1, sizeof *c);
  if (!c) fail("out of memory");
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  c->fd = socket(AF_INET, SOCK_STREAM, 0);
  if (connect(c->fd, (struct sockaddr *)&address, sizeof address) != 0) fail("connect: %m");
  setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  struct epoll_event event = {.events = EPOLLIN, .data.ptr = c};
  if (epoll_ctl(poll, EPOLL_CTL_ADD, c->fd, &event) != 0) fail("epoll: %m");
  if (protocol == GRPC) {
    static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    static const uint8_t stream_window[] = {0, 4, WINDOW_BYTES >> 24, 0, 0, 0};
    append(c, preface, strlen(preface));
    append_frame(c, SETTINGS, 0, 0, stream_window, sizeof stream_window);
    grant_window(c, WINDOW_BYTES);
    c->next_stream = 1;
  }
  return c;
}

static void await_responses(int poll) {
  while (finished < started) {
    struct epoll_event events[MAX_CONNECTIONS];
    int n = epoll_wait(poll, events, MAX_CONNECTIONS, TIMEOUT_MS);
    if (n == 0) fail("no response for %d seconds", TIMEOUT_MS / 1000);
    for (int i = 0; i < n; i++) {
      struct connection *c = events[i].data.ptr;
      long in_flight = started - finished;
      receive(c);
      /* A server may close a connection that has made its last call while others still wait. */
      if (!is_warming_up && streams == 1 && started - finished < in_flight) close(c->fd);
    }
  }
}

static void send_at_rate(struct connection **all, int connections, int poll, double begin, long count) {
  for (; idle_end < connections; idle_end++) idle[idle_end] = all[idle_end];
  for (long sent = 0; sent < count;) {
    int has_idle = idle_first < idle_end;
    double due = begin + sent / rate, wait = has_idle ? due - seconds_of(CLOCK_MONOTONIC) : TIMEOUT_MS / 1e3;
    if (wait <= 0) {
      struct connection *c = idle[idle_first++ % MAX_CONNECTIONS];
      start_call(c, c->calls);
      c->calls->sent_at = due;
      flush(c);
      sent++;
      continue;
    }
    /* The timeout of epoll_wait has only whole milliseconds. */
    struct timespec timeout = {(time_t)wait, (long)((wait - (time_t)wait) * 1e9)};
    if (ppoll(&(struct pollfd){.fd = poll, .events = POLLIN}, 1, &timeout, NULL) == 0 && !has_idle)
      fail("no response for %d seconds", TIMEOUT_MS / 1000);
    struct epoll_event events[MAX_CONNECTIONS];
    for (int i = 0, n = epoll_wait(poll, events, MAX_CONNECTIONS, 0); i < n; i++) receive(events[i].data.ptr);
  }
}

/* Makes one call on each connection that is not measured, because MongoDB starts a thread for each. */
static void warm_up(struct connection **all, int connections, int poll) {
  is_warming_up = 1;
  for (int i = 0; i < connections; i++) {
    start_call(all[i], all[i]->calls);
    flush(all[i]);
  }
  await_responses(poll);
  is_warming_up = 0;
}

static FILE *read_into_memory(FILE *from) {
  char *bytes, chunk[1 << 16];
  size_t length, n;
  FILE *to = open_memstream(&bytes, &length);
  while (to && (n = fread(chunk, 1, sizeof chunk, from)) > 0)
    if (fwrite(chunk, 1, n, to) != n) fail("out of memory");
  return to && fclose(to) == 0 ? fmemopen(bytes, length, "r") : NULL;
}

static int ascending(const void *a, const void *b) {
  return (*(const float *)a > *(const float *)b) - (*(const float *)a < *(const float *)b);
}

int main(int argc, char **argv) {
  if (argc < 6 || argc > 7) fail("usage: replay http|grpc|mongodb PORT CONNECTIONS STREAMS SECONDS [RATE] < requests");
  protocol = !strcmp(argv[1], "grpc") ? GRPC : !strcmp(argv[1], "mongodb") ? MONGODB : HTTP;
  int connections = atoi(argv[3]), poll = epoll_create1(0);
  streams = atoi(argv[4]);
  double limit = atof(argv[5]);
  rate = argc == 7 ? atof(argv[6]) : 0;
  if (rate > 0 && (streams != 1 || limit <= 0)) fail("RATE needs one stream, and SECONDS above 0");
  if (connections < 1 || connections > MAX_CONNECTIONS) fail("CONNECTIONS is out of range");
  if (streams < 1 || streams > (protocol == GRPC ? MAX_STREAMS : 1)) fail("STREAMS is out of range");
  requests = limit > 0 ? read_into_memory(stdin) : stdin;
  if (!requests) fail("reading the requests: %m");
  struct connection *all[MAX_CONNECTIONS];
  for (int i = 0; i < connections; i++) all[i] = open_connection(atoi(argv[2]), poll);
  if (limit > 0) warm_up(all, connections, poll);

  double begin = seconds_of(CLOCK_MONOTONIC), cpu_begin = seconds_of(CLOCK_PROCESS_CPUTIME_ID);
  if (rate > 0) {
    send_at_rate(all, connections, poll, begin, (long)(limit * rate));
  } else {
    if (limit > 0) stop_at = begin + limit;
    for (int i = 0; i < connections; i++) {
      for (int k = 0; k < streams; k++) start_call(all[i], &all[i]->calls[k]);
      flush(all[i]);
    }
  }
  await_responses(poll);
  double seconds = seconds_of(CLOCK_MONOTONIC) - begin, cpu = seconds_of(CLOCK_PROCESS_CPUTIME_ID) - cpu_begin;
  size_t count = smaller(measured, MAX_LATENCIES);
  qsort(latencies, count, sizeof *latencies, ascending);
  printf("{\"requests\":%ld,\"perSecond\":%f,\"p50Ms\":%f,\"p99Ms\":%f,\"retries\":%ld,\"generatorCores\":%f}\n",
         finished, measured / seconds, latencies[count / 2] * 1e3, latencies[count * 99 / 100] * 1e3, retries,
         cpu / seconds);
  return 0;
}
