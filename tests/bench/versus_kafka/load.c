// A load client for any Kafka broker. It prints its results as a JSON object, and
// fails if a record is lost, altered or out of order.
//
// Usage: load COMMAND topic=NAME partitions=N [NAME=VALUE...]
//
//   create   creates the topic, with the settings topic.NAME=VALUE
//   delete   deletes the topic
//   write    writes to an empty topic for seconds=S, or until it has count=N records
//   ping     writes one record at a time to an empty topic for seconds=S
//   commit   commits transactions of one record per partition for seconds=S
//   paced    writes a record every 5 ms, until the file until=PATH exists
//   live     writes rate=N records a second for seconds=S, which readers=N consumers follow
//   read     reads and verifies the first count=N records
//
// size=N is the size of a value, json=1 makes values compressible, and keys=N gives
// the records N distinct keys. client.NAME=VALUE is a setting of librdkafka.
// write also reports the rates of the first start_count=N records and of its second half.
// With client.transactional.id, write and paced commit every commit_ms=N and at the
// end. They fail if a transaction is aborted.
#define _GNU_SOURCE
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum {
  // The size of all distinct values, which is far larger than a batch.
  POOL_BYTES = 16 << 20,
  // The number of hexadecimal digits of a key, and of the number that starts a value.
  DIGITS = 16,
  TIMEOUT_MS = 120000,
  PING_PAUSE_US = 5000,
  PINGS_MAX = 100000,
};

static char **arguments;
static char error_text[512];
static __thread rd_kafka_t *client;
static rd_kafka_topic_t *topic;
static long partition_count, value_bytes, key_count;
static char *pool, *value;
static long sent_count, acknowledged_count, received_bytes;
static int is_transactional;
// The times of commits, in seconds.
static double commit_interval, last_commit, commit_gap_max;

static void fail(const char *action, const char *reason) {
  fprintf(stderr, "Cannot %s: %s\n", action, reason);
  _exit(1);
}

// Returns the text after a prefix, or NULL if the text does not start with it.
static const char *strip_prefix(const char *text, const char *prefix) {
  return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

// Returns the value of the argument that starts with a prefix such as "topic=".
static const char *get_option(const char *prefix, const char *fallback) {
  for (char **argument = arguments; *argument; argument++) {
    const char *text = strip_prefix(*argument, prefix);
    if (text) return text;
  }
  return fallback;
}

// Splits an argument PREFIX.NAME=VALUE, and reports whether it has that form.
static int parse_setting(const char *argument, const char *prefix, char **name, char **text) {
  const char *rest = strip_prefix(argument, prefix);
  if (!rest) return 0;
  *text = strdup(rest);
  *name = strsep(text, "=");
  return *text != NULL;
}

static double now_seconds(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

// Returns the next number of a xorshift generator, which is the same in every run.
static uint64_t next_random(void) {
  static uint64_t state = 88172645463325252UL;
  state ^= state << 13;
  state ^= state >> 7;
  return state ^= state << 17;
}

// Fills the pool with random bytes, or with order lines that have random IDs.
static void fill_pool(int is_json) {
  static const char *categories[] = {"garden", "kitchen", "books"};
  pool = malloc(POOL_BYTES + 1024);
  value = malloc(value_bytes);
  for (char *at = pool; at < pool + POOL_BYTES;) {
    uint64_t bits = next_random();
    if (!is_json) {
      at = mempcpy(at, &bits, sizeof bits);
      continue;
    }
    at += sprintf(at,
                  "{\"line_id\":\"%012lx\",\"sku\":\"SKU-%05lu\",\"category\":\"%s\","
                  "\"quantity\":%lu,\"unit_price\":%lu.99,\"shipping\":\"standard\","
                  "\"gift_wrap\":false,\"warehouse\":\"eu-west-%lu\"},",
                  next_random() >> 16, bits % 20000, categories[(bits >> 16) % 3],
                  1 + (bits >> 24) % 3, (bits >> 32) % 200, (bits >> 48) % 3);
  }
}

static void write_hex(char *target, uint64_t number) {
  for (int n = DIGITS; n-- > 0; number >>= 4) target[n] = "0123456789abcdef"[number & 15];
}

// Returns the bytes that follow the number in the value of a record.
static const char *get_payload(long number) {
  return pool + number % (POOL_BYTES / value_bytes) * value_bytes;
}

// Writes the key of a record. The first records have the keys in turn, and later
// ones have pseudorandom keys. key_rows.ts computes the same keys.
static void write_key(char *target, long number) {
  uint32_t hash = (uint32_t)number * 0x9e3779b1u;
  hash = (hash ^ hash >> 15) * 0x85ebca6bu;
  write_hex(target, (number < key_count ? number : hash % key_count) * 0x9e3779b97f4a7c15UL);
}

static void on_delivery(rd_kafka_t *handle, const rd_kafka_message_t *message, void *opaque) {
  if (message->err) fail("write a record", rd_kafka_err2str(message->err));
  long position = (long)message->_private / partition_count;
  // In Kafka, each commit takes an offset.
  if (is_transactional ? message->offset < position : message->offset != position) {
    fail("write a record", "it has an unexpected offset");
  }
  acknowledged_count++;
}

static int on_statistics(rd_kafka_t *handle, char *json, size_t length, void *opaque) {
  const char *field = strstr(json, "\"rx_bytes\":");
  if (!field) fail("read the statistics", "they lack rx_bytes");
  received_bytes = atol(strchr(field, ':') + 1);
  return 0;
}

static void configure(rd_kafka_conf_t *config, const char *name, const char *text) {
  if (rd_kafka_conf_set(config, name, text, error_text, sizeof error_text)) {
    fail("configure the client", error_text);
  }
}

static void create_client(rd_kafka_type_t type) {
  rd_kafka_conf_t *config = rd_kafka_conf_new();
  configure(config, "log_level", "3");
  configure(config, "socket.nagle.disable", "true");
  configure(config, "allow.auto.create.topics", "false");
  if (type == RD_KAFKA_PRODUCER) {
    configure(config, "enable.idempotence", "true");
    configure(config, "queue.buffering.max.kbytes", "32768");
    rd_kafka_conf_set_dr_msg_cb(config, on_delivery);
  } else {
    configure(config, "group.id", get_option("topic=", ""));
    configure(config, "enable.auto.commit", "false");
    // By default, a consumer whose queue is full stops fetching for a second.
    configure(config, "fetch.queue.backoff.ms", "5");
    configure(config, "statistics.interval.ms", "200");
    rd_kafka_conf_set_stats_cb(config, on_statistics);
  }
  char *name, *text;
  for (char **argument = arguments; *argument; argument++) {
    if (parse_setting(*argument, "client.", &name, &text)) configure(config, name, text);
  }
  client = rd_kafka_new(type, config, error_text, sizeof error_text);
  if (!client) fail("create the client", error_text);
}

// Waits for the result of a request that creates or deletes the topic.
static void await_admin_result(rd_kafka_queue_t *queue, const char *action) {
  rd_kafka_event_t *event = rd_kafka_queue_poll(queue, TIMEOUT_MS);
  if (!event) fail(action, "the request timed out");
  if (rd_kafka_event_error(event)) fail(action, rd_kafka_event_error_string(event));
  size_t count;
  const rd_kafka_topic_result_t **results =
      rd_kafka_event_type(event) == RD_KAFKA_EVENT_CREATETOPICS_RESULT
          ? rd_kafka_CreateTopics_result_topics(event, &count)
          : rd_kafka_DeleteTopics_result_topics(event, &count);
  if (rd_kafka_topic_result_error(results[0])) {
    fail(action, rd_kafka_topic_result_error_string(results[0]));
  }
  puts("{}");
}

static void create_topic(const char *topic_name) {
  rd_kafka_NewTopic_t *request =
      rd_kafka_NewTopic_new(topic_name, partition_count, -1, error_text, sizeof error_text);
  if (!request) fail("create the topic", error_text);
  char *name, *text;
  for (char **argument = arguments; *argument; argument++) {
    if (!parse_setting(*argument, "topic.", &name, &text)) continue;
    rd_kafka_NewTopic_set_config(request, name, text);
  }
  rd_kafka_queue_t *queue = rd_kafka_queue_new(client);
  rd_kafka_CreateTopics(client, &request, 1, NULL, queue);
  await_admin_result(queue, "create the topic");
  // Kafka responds before it has created the partitions.
  double deadline = now_seconds() + TIMEOUT_MS / 1000;
  for (int n = 0; n < partition_count; n++) {
    int64_t low, high;
    while (rd_kafka_query_watermark_offsets(client, topic_name, n, &low, &high, TIMEOUT_MS)) {
      if (now_seconds() > deadline) fail("create the topic", "a partition has no leader");
      usleep(20000);
    }
  }
}

static void delete_topic(const char *topic_name) {
  rd_kafka_DeleteTopic_t *request = rd_kafka_DeleteTopic_new(topic_name);
  rd_kafka_queue_t *queue = rd_kafka_queue_new(client);
  rd_kafka_DeleteTopics(client, &request, 1, NULL, queue);
  await_admin_result(queue, "delete the topic");
}

// Sends the next record. Records go to the partitions in turn.
static void send_record(void) {
  long number = sent_count++;
  char key[DIGITS];
  if (key_count) write_key(key, number);
  write_hex(value, number);
  memcpy(value + DIGITS, get_payload(number), value_bytes - DIGITS);
  while (rd_kafka_produce(topic, number % partition_count, RD_KAFKA_MSG_F_COPY, value, value_bytes,
                          key_count ? key : NULL, key_count ? DIGITS : 0, (void *)number)) {
    rd_kafka_resp_err_t code = rd_kafka_last_error();
    if (code != RD_KAFKA_RESP_ERR__QUEUE_FULL) fail("write a record", rd_kafka_err2str(code));
    rd_kafka_poll(client, 100);
  }
}

static void await_acknowledgements(void) {
  while (acknowledged_count < sent_count) {
    if (!rd_kafka_poll(client, TIMEOUT_MS)) fail("write a record", "the request timed out");
  }
}

static void check_error(rd_kafka_error_t *error, const char *action) {
  if (error) fail(action, rd_kafka_error_string(error));
}

// Waits for all records. A transactional producer commits them, and begins again.
static void finish_records(void) {
  if (!is_transactional) return await_acknowledgements();
  check_error(rd_kafka_commit_transaction(client, -1), "commit a transaction");
  double now = now_seconds();
  if (last_commit && now - last_commit > commit_gap_max) commit_gap_max = now - last_commit;
  last_commit = now;
  check_error(rd_kafka_begin_transaction(client), "begin a transaction");
}

static void commit_if_due(void) {
  if (is_transactional && now_seconds() - last_commit >= commit_interval) finish_records();
}

// Writes one record to each partition, so that no measurement includes the set-up.
static void start_producer(const char *topic_name) {
  fill_pool(atoi(get_option("json=", "0")));
  topic = rd_kafka_topic_new(client, topic_name, NULL);
  is_transactional = get_option("client.transactional.id=", NULL) != NULL;
  commit_interval = atof(get_option("commit_ms=", "inf")) / 1000;
  if (is_transactional) {
    check_error(rd_kafka_init_transactions(client, TIMEOUT_MS), "initialize the producer");
    check_error(rd_kafka_begin_transaction(client), "begin a transaction");
  }
  while (sent_count < partition_count) send_record();
  finish_records();
}

static void write_records(const char *topic_name) {
  double count = atof(get_option("count=", "inf"));
  double seconds = atof(get_option("seconds=", "inf"));
  start_producer(topic_name);
  long start_count = atol(get_option("start_count=", "0")), half_count = 0;
  double start = now_seconds(), half = start, starting_rate = 0;
  while (sent_count < count && now_seconds() - start < seconds) {
    send_record();
    if (sent_count % 256 != 0) continue;
    rd_kafka_poll(client, 0);
    commit_if_due();
    double now = now_seconds();
    if (!starting_rate && acknowledged_count >= start_count) {
      starting_rate = acknowledged_count / (now - start);
    }
    if (now - start < seconds / 2) {
      half = now;
      half_count = acknowledged_count;
    }
  }
  finish_records();
  double late_rate = (sent_count - half_count) / (now_seconds() - half);
  double rate = (sent_count - partition_count) / (now_seconds() - start);
  printf("{\"rate\":%f,\"count\":%ld,\"startingRate\":%f,\"lateRate\":%f}\n", rate, sent_count,
         starting_rate, late_rate);
}

static void write_paced(const char *topic_name) {
  start_producer(topic_name);
  while (access(get_option("until=", "."), F_OK) != 0) {
    send_record();
    usleep(PING_PAUSE_US);
    rd_kafka_poll(client, 0);
    commit_if_due();
  }
  finish_records();
  printf("{\"count\":%ld,\"commitGapMaxMs\":%f}\n", sent_count, 1000 * commit_gap_max);
}

static int compare_doubles(const void *left, const void *right) {
  double difference = *(const double *)left - *(const double *)right;
  return (difference > 0) - (difference < 0);
}

static double compute_median_ms(double *seconds, int count) {
  qsort(seconds, count, sizeof *seconds, compare_doubles);
  return 1000 * seconds[count / 2];
}

static void measure_latency(const char *topic_name) {
  static double latencies[PINGS_MAX];
  int count = 0;
  start_producer(topic_name);
  double end = now_seconds() + atof(get_option("seconds=", "1"));
  do {
    // A random pause keeps the writer out of step with the broker's timers.
    usleep(next_random() % (2 * PING_PAUSE_US));
    double start = now_seconds();
    send_record();
    await_acknowledgements();
    latencies[count++] = now_seconds() - start;
  } while (now_seconds() < end && count < PINGS_MAX);
  printf("{\"p50Ms\":%f}\n", compute_median_ms(latencies, count));
}

// Measures the commit of acknowledged records, and the whole transaction.
static void measure_commits(const char *topic_name) {
  static double commits[PINGS_MAX], transactions[PINGS_MAX];
  int count = 0;
  start_producer(topic_name);
  double end = now_seconds() + atof(get_option("seconds=", "1"));
  do {
    double start = now_seconds();
    for (int n = 0; n < partition_count; n++) send_record();
    await_acknowledgements();
    double acknowledged = now_seconds();
    finish_records();
    commits[count] = last_commit - acknowledged;
    transactions[count++] = last_commit - start;
  } while (now_seconds() < end && count < PINGS_MAX);
  printf("{\"p50Ms\":%f,\"transactionP50Ms\":%f}\n", compute_median_ms(commits, count),
         compute_median_ms(transactions, count));
}

// Reads and verifies the next record, and returns its number.
static long read_record(long *next_offsets) {
  rd_kafka_message_t *message = rd_kafka_consumer_poll(client, TIMEOUT_MS);
  if (!message) fail("read a record", "the request timed out");
  if (message->err) fail("read a record", rd_kafka_message_errstr(message));
  long expected_offset = next_offsets[message->partition]++;
  long number = expected_offset * partition_count + message->partition;
  const char *bytes = message->payload;
  char digits[DIGITS];
  write_hex(digits, number);
  if (message->offset != expected_offset) fail("verify a record", "it has an unexpected offset");
  if (message->len != (size_t)value_bytes || memcmp(bytes, digits, DIGITS) ||
      memcmp(bytes + DIGITS, get_payload(number), value_bytes - DIGITS)) {
    fail("verify a record", "its value was altered");
  }
  rd_kafka_message_destroy(message);
  return number;
}

// Assigns all partitions from their start, and returns their next offsets.
static long *start_consumer(const char *topic_name) {
  rd_kafka_topic_partition_list_t *partitions = rd_kafka_topic_partition_list_new(partition_count);
  for (int n = 0; n < partition_count; n++) {
    rd_kafka_topic_partition_list_add(partitions, topic_name, n)->offset = 0;
  }
  rd_kafka_assign(client, partitions);
  return calloc(partition_count, sizeof(long));
}

// The schedule of the command live, which its producer and consumers share.
static struct {
  long count;
  double rate;
  _Atomic double start;
  pthread_barrier_t connected;
} live;

// Returns the time at which a record is due. Latency counts from that time, so that
// it includes back-pressure.
static double get_due_time(long number) {
  return live.start + (number - partition_count) / live.rate;
}

// Runs a consumer, and stores the latency of each record in an array of doubles.
static void *follow_records(void *latencies) {
  create_client(RD_KAFKA_CONSUMER);
  long *next_offsets = start_consumer(get_option("topic=", ""));
  for (int n = 0; n < partition_count; n++) read_record(next_offsets);
  pthread_barrier_wait(&live.connected);
  for (long n = 0; n < live.count; n++) {
    double due = get_due_time(read_record(next_offsets));
    ((double *)latencies)[n] = now_seconds() - due;
  }
  return NULL;
}

static void measure_deliveries(const char *topic_name) {
  int reader_count = atoi(get_option("readers=", "1"));
  live.rate = atof(get_option("rate=", "1000"));
  live.count = 1 + live.rate * atof(get_option("seconds=", "1"));
  long total = reader_count * live.count;
  double *latencies = calloc(total, sizeof(double));
  pthread_t readers[reader_count];
  start_producer(topic_name);
  pthread_barrier_init(&live.connected, NULL, reader_count + 1);
  for (int n = 0; n < reader_count; n++) {
    pthread_create(&readers[n], NULL, follow_records, latencies + n * live.count);
  }
  pthread_barrier_wait(&live.connected);
  live.start = now_seconds();
  while (sent_count < partition_count + live.count) {
    while (now_seconds() < get_due_time(sent_count)) rd_kafka_poll(client, 1);
    send_record();
  }
  finish_records();
  for (int n = 0; n < reader_count; n++) pthread_join(readers[n], NULL);
  double p50_ms = compute_median_ms(latencies, total);  // This sorts the latencies.
  printf("{\"count\":%ld,\"p50Ms\":%f,\"p99Ms\":%f}\n", live.count, p50_ms,
         1000 * latencies[total * 99 / 100]);
}

static void read_records(const char *topic_name) {
  long count = atol(get_option("count=", "0"));
  fill_pool(atoi(get_option("json=", "0")));
  long *next_offsets = start_consumer(topic_name);
  double start = 0;
  for (long n = 0; n < count; n++) {
    read_record(next_offsets);
    if (n == 0) start = now_seconds();
  }
  double rate = count / (now_seconds() - start);
  // The statistics that are queued predate the last record.
  rd_kafka_poll(client, 0);
  for (received_bytes = 0; received_bytes == 0;) rd_kafka_poll(client, 100);
  printf("{\"rate\":%f,\"receivedBytes\":%ld}\n", rate, received_bytes);
}

int main(int argc, char **argv) {
  const char *command = argc > 1 ? argv[1] : "";
  arguments = argv + 1;
  const char *topic_name = get_option("topic=", "");
  partition_count = atol(get_option("partitions=", "1"));
  value_bytes = atol(get_option("size=", "1024"));
  key_count = atol(get_option("keys=", "0"));
  if (partition_count < 1 || value_bytes < DIGITS || value_bytes > POOL_BYTES) {
    fail("start", "the number of partitions or the size is out of range");
  }
  create_client(strcmp(command, "read") == 0 ? RD_KAFKA_CONSUMER : RD_KAFKA_PRODUCER);
  if (strcmp(command, "create") == 0) create_topic(topic_name);
  else if (strcmp(command, "delete") == 0) delete_topic(topic_name);
  else if (strcmp(command, "write") == 0) write_records(topic_name);
  else if (strcmp(command, "ping") == 0) measure_latency(topic_name);
  else if (strcmp(command, "commit") == 0) measure_commits(topic_name);
  else if (strcmp(command, "paced") == 0) write_paced(topic_name);
  else if (strcmp(command, "live") == 0) measure_deliveries(topic_name);
  else if (strcmp(command, "read") == 0) read_records(topic_name);
  else fail("start", "the command is unknown");
  fflush(stdout);
  _exit(0);
}
