/*
 * Keeps a fixed number of prepared requests in flight on all nodes of a cluster on 127.0.0.1, from one
 * thread. bench/server/growing-cluster/generator.ts runs it.
 *
 *   routed-load FILE ROUTING IN_FLIGHT MIN_RESPONSE_BYTES RAMP_SECONDS SECONDS PORT...
 *
 * FILE       an array of `struct request`, from which each call draws at random
 * IN_FLIGHT  the calls in flight for each node
 * ROUTING    any-node      HTTP. Each node has IN_FLIGHT connections, and gets requests for all keys.
 *            The others use the binary protocol, and must match the routing of the TypeScript client.
 *            CLIENTS clients have one connection to each node, and each knows only its own calls.
 *            leader        the leader of the partition
 *            leader-first  the leader while it has fewer than BUSY_CALLS calls or no EXCESS_DEMAND, and
 *                          else as least-busy among the voters with RELIEVING_DEMAND
 *            least-busy    the voter of the partition with the fewest calls
 *
 * Prints "measuring" after RAMP_SECONDS, one line of JSON after SECONDS more, and "done" after the last
 * response. A response that is too short counts as an error. The first error is printed too.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <ctype.h>
#include <err.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum { CLIENTS = 4, BUSY_CALLS = 16, MAX_NODES = 16, MAX_IN_FLIGHT = 256, MAX_REQUESTS = 1 << 16 };
enum { BUFFER_BYTES = 1 << 18, MAX_EVENTS = 256, TIMEOUT_MS = 60000, ERROR_BYTES = 300, FIRST_PORT_ARGUMENT = 7 };
/* A frame (proto/README.md) starts with its length, the tag of the id, the id, and the tag of the body.
 * The ids from FIRST_ID on are varints of two bytes, so a call can overwrite the id of a prepared frame. */
enum { LENGTH_BYTES = 4, ID_AT = 5, BODY_TAG_AT = 7, FIRST_ID = 128, ERROR_TAG = 0x12, HELLO_TAG = 0x1a };
static const double EXCESS_DEMAND = 1.17, RELIEVING_DEMAND = 0.85;

struct request {
  /* Nodes are numbered in the order of their ports. `voters` has one bit for each node. */
  uint16_t length, leader, voters;
  uint8_t bytes[250];
};

struct connection {
  int fd, calls;
  /* The client's calls for the partitions that this node leads. */
  long demand;
  size_t input_length, output_length;
  uint8_t *input, *output;
};

static enum { ANY_NODE, LEADER, LEADER_FIRST, LEAST_BUSY, ROUTINGS } routing;
static const char *const routing_names[ROUTINGS] = {"any-node", "leader", "leader-first", "least-busy"};
static struct request requests[MAX_REQUESTS];
/* The connection of a client to a node is at `client * node_count + node`. */
static struct connection connections[MAX_NODES * MAX_IN_FLIGHT];
static int request_count, node_count, connection_count, poll, is_sending;
static size_t min_response_bytes;
static long open_calls, successes, errors;

static double now_seconds(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void flush(struct connection *c) {
  if (c->output_length == 0) return;
  if (send(c->fd, c->output, c->output_length, MSG_NOSIGNAL) != (ssize_t)c->output_length) err(1, "send");
  c->output_length = 0;
}

/* Chooses among the connections of the client that owns `previous`. */
static struct connection *route(struct connection *previous, const struct request *request) {
  if (routing == ANY_NODE) return previous;
  struct connection *by_node = previous - (previous - connections) % node_count;
  struct connection *chosen = by_node + request->leader;
  double max_demand = RELIEVING_DEMAND * ++chosen->demand;
  long all_demand = 0;
  for (int node = 0; node < node_count; node++) all_demand += by_node[node].demand;
  int needs_relief = chosen->calls >= BUSY_CALLS && chosen->demand > EXCESS_DEMAND * all_demand / node_count;
  if (routing == LEADER || (routing == LEADER_FIRST && !needs_relief)) return chosen;
  for (int node = 0; node < node_count; node++) {
    if (routing == LEADER_FIRST && by_node[node].demand >= max_demand) continue;
    if ((request->voters >> node & 1) && by_node[node].calls < chosen->calls) chosen = by_node + node;
  }
  return chosen;
}

static void start_call(struct connection *previous, int id) {
  const struct request *request = requests + random() % request_count;
  struct connection *c = route(previous, request);
  uint8_t *frame = memcpy(c->output + c->output_length, request->bytes, request->length);
  c->output_length += request->length;
  c->calls++;
  open_calls++;
  if (routing == ANY_NODE) {
    flush(c);
  } else {
    frame[ID_AT] = id | 0x80;
    frame[ID_AT + 1] = id >> 7;
  }
}

static void finish_call(struct connection *c, int id, int is_success, const uint8_t *body, size_t length) {
  if (is_success && length >= min_response_bytes) {
    successes++;
  } else if (errors++ == 0) {
    printf("first error: ");
    for (size_t i = 0; i < length && i < ERROR_BYTES; i++) putchar(isprint(body[i]) ? body[i] : '.');
    putchar('\n');
  }
  c->calls--;
  open_calls--;
  if (is_sending) start_call(c, id);
}

/* Each take_ function returns the number of bytes that it has consumed, or 0 if it needs more. */
static size_t take_http(struct connection *c, const uint8_t *at, size_t available) {
  static const char length_header[] = "\r\nContent-Length:";
  const uint8_t *head_end = memmem(at, available, "\r\n\r\n", 4);
  if (!head_end) return 0;
  size_t head_bytes = head_end + 4 - at;
  const char *head = strndupa((const char *)at, head_bytes), *header = strcasestr(head, length_header);
  if (!header) errx(1, "a response has no Content-Length: %s", head);
  size_t length = atol(header + strlen(length_header));
  if (available < head_bytes + length) return 0;
  finish_call(c, 0, head[strlen("HTTP/1.1 ")] == '2', at + head_bytes, length);
  return head_bytes + length;
}

static size_t take_frame(struct connection *c, const uint8_t *at, size_t available) {
  if (available <= BODY_TAG_AT) return 0;
  size_t length = at[0] | at[1] << 8 | at[2] << 16 | (uint32_t)at[3] << 24;
  if (available < LENGTH_BYTES + length) return 0;
  int id = (at[ID_AT] & 0x7f) | at[ID_AT + 1] << 7;
  finish_call(c, id, at[BODY_TAG_AT] != ERROR_TAG, at + LENGTH_BYTES, length);
  return LENGTH_BYTES + length;
}

static void receive(struct connection *c) {
  if (c->input_length == BUFFER_BYTES) errx(1, "a response exceeds %d bytes", BUFFER_BYTES);
  ssize_t n = read(c->fd, c->input + c->input_length, BUFFER_BYTES - c->input_length);
  if (n <= 0) errx(1, "a node closed a connection");
  c->input_length += (size_t)n;
  size_t at = 0, taken;
  do {
    taken = (routing == ANY_NODE ? take_http : take_frame)(c, c->input + at, c->input_length - at);
    at += taken;
  } while (taken > 0);
  c->input_length -= at;
  memmove(c->input, c->input + at, c->input_length);
}

/* Like the TypeScript client, sends all frames of one turn of the event loop together. */
static void run_turn(void) {
  for (int i = 0; routing != ANY_NODE && i < connection_count; i++) flush(connections + i);
  struct epoll_event events[MAX_EVENTS];
  int n = epoll_wait(poll, events, MAX_EVENTS, TIMEOUT_MS);
  if (n == 0) errx(1, "no response for %d seconds", TIMEOUT_MS / 1000);
  for (int i = 0; i < n; i++) receive(events[i].data.ptr);
}

/* Returns the successful calls per second. */
static double run_for(double seconds) {
  double begin = now_seconds();
  successes = 0;
  while (now_seconds() < begin + seconds) run_turn();
  return successes / (now_seconds() - begin);
}

static void await_responses(void) {
  is_sending = 0;
  while (open_calls > 0) run_turn();
}

static void say_hello(struct connection *c) {
  static const uint8_t hello[] = {
      11,   0,    0,   0,        /* length */
      0x08, 0x01,                /* id 1 */
      0x12, 0x07,                /* hello, 7 bytes */
      0x0d, 'C',  'I', 'R', 'N', /* magic */
      0x10, 0x01,                /* version 1.0 */
  };
  if (write(c->fd, hello, sizeof hello) != sizeof hello) err(1, "write");
  if (read(c->fd, c->input, BUFFER_BYTES) <= ID_AT + 1 || c->input[ID_AT + 1] != HELLO_TAG)
    errx(1, "a node rejected the hello");
}

static void open_connection(struct connection *c, int port) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  c->input = malloc(BUFFER_BYTES);
  c->output = malloc(sizeof(struct request) * (routing == ANY_NODE ? 1 : MAX_NODES * MAX_IN_FLIGHT));
  if (!c->input || !c->output) errx(1, "out of memory");
  c->fd = socket(AF_INET, SOCK_STREAM, 0);
  if (c->fd < 0 || connect(c->fd, (struct sockaddr *)&address, sizeof address) != 0) err(1, "connect");
  setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  struct epoll_event event = {.events = EPOLLIN, .data.ptr = c};
  if (epoll_ctl(poll, EPOLL_CTL_ADD, c->fd, &event) != 0) err(1, "epoll");
  /* A busy node accepts connections slowly, so each connection gets a response before the load begins. */
  if (routing == ANY_NODE) start_call(c, 0);
  else say_hello(c);
}

int main(int argc, char **argv) {
  node_count = argc - FIRST_PORT_ARGUMENT;
  if (node_count < 1 || node_count > MAX_NODES)
    errx(1, "usage: routed-load FILE ROUTING IN_FLIGHT MIN_RESPONSE_BYTES RAMP_SECONDS SECONDS PORT...");
  FILE *file = fopen(argv[1], "r");
  request_count = file ? fread(requests, sizeof *requests, MAX_REQUESTS, file) : 0;
  if (request_count == 0) errx(1, "%s has no requests", argv[1]);
  while (strcmp(argv[2], routing_names[routing]) != 0)
    if (++routing == ROUTINGS) errx(1, "unknown ROUTING %s", argv[2]);
  int in_flight = atoi(argv[3]);
  if (in_flight < 1 || in_flight > MAX_IN_FLIGHT) errx(1, "IN_FLIGHT is out of range");
  min_response_bytes = atol(argv[4]);
  setlinebuf(stdout);
  srandom(getpid());

  poll = epoll_create1(0);
  connection_count = node_count * (routing == ANY_NODE ? in_flight : CLIENTS);
  for (int i = 0; i < connection_count; i++)
    open_connection(connections + i, atoi(argv[FIRST_PORT_ARGUMENT + i % node_count]));
  await_responses();

  is_sending = 1;
  for (int i = 0; i < in_flight * node_count; i++) start_call(connections + i % connection_count, FIRST_ID + i);
  run_for(atof(argv[5]));
  puts("measuring");
  double per_second = run_for(atof(argv[6]));
  printf("{\"perSecond\":%f,\"errors\":%ld}\n", per_second, errors);
  await_responses();
  puts("done");
  return 0;
}
