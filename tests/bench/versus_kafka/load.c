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
//   live     writes rate=N records a second for seconds=S, which consumers follow
//   read     reads and verifies the first count=N records
//
// size=N is the size of a value, json=1 makes values compressible, and keys=N gives
// the records N distinct keys. client.NAME=VALUE is a setting of librdkafka.
// write also reports the rates of the first start_count=N records and of its second half.
// With client.transactional.id, write and paced commit every commit_ms=N and at the
// end. They fail if a transaction is aborted.
//
// With topics=N, create, delete and live use N topics. writers=N producers divide their
// partitions. In live, each topic has groups=N groups of members=N consumers, and all
// topics together already hold existing=N records. It prints the line "started" when it
// begins to measure, after warm_up_seconds=S of the same traffic.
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
  // The timeout of one query. librdkafka waits that long if the broker lacks the topic.
  QUERY_MS = 1000,
  PING_PAUSE_US = 5000,
  PINGS_MAX = 100000,
};

// A producer. It is the only one of its partitions, so the offset of each record is known.
typedef struct {
  rd_kafka_t *client;
  long unacknowledged_count;
} Writer;

static char **arguments;
static char error_text[512];
static __thread rd_kafka_t *client;
static Writer *writers;
// The partitions of all topics are numbered together: partition P belongs to the topic
// P % topic_count, and gets each record whose number % partition_count is P.
static long topic_count, partitions_per_topic, partition_count;
// The topic of each partition, as a handle of the partition's writer.
static rd_kafka_topic_t **topic_handles;
static long writer_count, value_bytes, key_count, existing_count;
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

// Returns the name of a topic. The first one has no suffix.
static char *get_topic_name(int index) {
  char *name;
  if (asprintf(&name, index ? "%s-%d" : "%s", get_option("topic=", ""), index) < 0) {
    fail("name a topic", "there is no memory");
  }
  return name;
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

static Writer *get_writer(long number) {
  return &writers[number % partition_count % writer_count];
}

static void on_delivery(rd_kafka_t *handle, const rd_kafka_message_t *message, void *opaque) {
  if (message->err) fail("write a record", rd_kafka_err2str(message->err));
  long position = (long)message->_private / partition_count;
  // In Kafka, each commit takes an offset.
  if (is_transactional ? message->offset < position : message->offset != position) {
    fail("write a record", "it has an unexpected offset");
  }
  get_writer((long)message->_private)->unacknowledged_count--;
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

// Creates the client of this thread. Only a consumer uses the number of its group.
static void create_client(rd_kafka_type_t type, int group) {
  rd_kafka_conf_t *config = rd_kafka_conf_new();
  configure(config, "log_level", "3");
  configure(config, "socket.nagle.disable", "true");
  configure(config, "allow.auto.create.topics", "false");
  if (type == RD_KAFKA_PRODUCER) {
    configure(config, "enable.idempotence", "true");
    configure(config, "queue.buffering.max.kbytes", "32768");
    rd_kafka_conf_set_dr_msg_cb(config, on_delivery);
  } else {
    char group_id[256];
    snprintf(group_id, sizeof group_id, "%s-%d", get_option("topic=", ""), group);
    configure(config, "group.id", group_id);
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
}

// Makes librdkafka forget that a broker did not know a topic yet.
static void refresh_metadata(void) {
  const struct rd_kafka_metadata *metadata;
  rd_kafka_resp_err_t code = rd_kafka_metadata(client, 1, NULL, &metadata, TIMEOUT_MS);
  if (code) fail("read the metadata", rd_kafka_err2str(code));
  rd_kafka_metadata_destroy(metadata);
}

static void create_topic(const char *topic_name) {
  rd_kafka_NewTopic_t *request =
      rd_kafka_NewTopic_new(topic_name, partitions_per_topic, -1, error_text, sizeof error_text);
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
  for (int n = 0; n < partitions_per_topic; n++) {
    int64_t low, high;
    while (rd_kafka_query_watermark_offsets(client, topic_name, n, &low, &high, QUERY_MS)) {
      if (now_seconds() > deadline) fail("create the topic", "a partition has no leader");
      usleep(20000);
      refresh_metadata();
    }
  }
}

static void delete_topic(const char *topic_name) {
  rd_kafka_DeleteTopic_t *request = rd_kafka_DeleteTopic_new(topic_name);
  rd_kafka_queue_t *queue = rd_kafka_queue_new(client);
  rd_kafka_DeleteTopics(client, &request, 1, NULL, queue);
  await_admin_result(queue, "delete the topic");
}

static void for_each_topic(void (*action)(const char *topic_name)) {
  for (int n = 0; n < topic_count; n++) action(get_topic_name(n));
  puts("{}");
}

// Sends the next record. Records go to the partitions in turn.
static void send_record(void) {
  long number = sent_count++, partition = number % partition_count;
  Writer *writer = get_writer(number);
  writer->unacknowledged_count++;
  char key[DIGITS];
  if (key_count) write_key(key, number);
  write_hex(value, number);
  memcpy(value + DIGITS, get_payload(number), value_bytes - DIGITS);
  while (rd_kafka_produce(topic_handles[partition], partition / topic_count, RD_KAFKA_MSG_F_COPY,
                          value, value_bytes, key_count ? key : NULL, key_count ? DIGITS : 0,
                          (void *)number)) {
    rd_kafka_resp_err_t code = rd_kafka_last_error();
    if (code != RD_KAFKA_RESP_ERR__QUEUE_FULL) fail("write a record", rd_kafka_err2str(code));
    rd_kafka_poll(writer->client, 100);
  }
}

static void await_acknowledgements(void) {
  for (Writer *writer = writers; writer < writers + writer_count; writer++) {
    while (writer->unacknowledged_count > 0) {
      int event_count = rd_kafka_poll(writer->client, TIMEOUT_MS);
      if (event_count == 0) fail("write a record", "the request timed out");
    }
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
static void start_producers(void) {
  fill_pool(atoi(get_option("json=", "0")));
  writers = calloc(writer_count, sizeof *writers);
  for (int n = 0; n < writer_count; n++) {
    if (n > 0) create_client(RD_KAFKA_PRODUCER, 0);
    writers[n].client = client;
  }
  topic_handles = calloc(partition_count, sizeof *topic_handles);
  for (int n = 0; n < partition_count; n++) {
    char *name = get_topic_name(n % topic_count);
    topic_handles[n] = rd_kafka_topic_new(get_writer(n)->client, name, NULL);
  }
  is_transactional = get_option("client.transactional.id=", NULL) != NULL;
  commit_interval = atof(get_option("commit_ms=", "inf")) / 1000;
  if (is_transactional) {
    check_error(rd_kafka_init_transactions(client, TIMEOUT_MS), "initialize the producer");
    check_error(rd_kafka_begin_transaction(client), "begin a transaction");
  }
  sent_count = existing_count;
  for (int n = 0; n < partition_count; n++) send_record();
  finish_records();
}

static void write_records(void) {
  double count = atof(get_option("count=", "inf"));
  double seconds = atof(get_option("seconds=", "inf"));
  start_producers();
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

static void write_paced(void) {
  start_producers();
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

static void measure_latency(void) {
  static double latencies[PINGS_MAX];
  int count = 0;
  start_producers();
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
static void measure_commits(void) {
  static double commits[PINGS_MAX], transactions[PINGS_MAX];
  int count = 0;
  start_producers();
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
static long read_record(int topic_index, long *next_offsets) {
  rd_kafka_message_t *message = rd_kafka_consumer_poll(client, TIMEOUT_MS);
  if (!message) fail("read a record", "the request timed out");
  if (message->err) fail("read a record", rd_kafka_message_errstr(message));
  long expected_offset = next_offsets[message->partition]++;
  long number = expected_offset * partition_count + message->partition * topic_count + topic_index;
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

// Assigns every step-th partition of a topic, and returns the next offsets of all.
static long *start_consumer(int topic_index, int first_partition, int step) {
  long *next_offsets = calloc(partitions_per_topic, sizeof(long));
  rd_kafka_topic_partition_list_t *partitions = rd_kafka_topic_partition_list_new(0);
  for (int n = first_partition; n < partitions_per_topic; n += step) {
    next_offsets[n] = existing_count / partition_count;
    rd_kafka_topic_partition_list_add(partitions, get_topic_name(topic_index), n)->offset =
        next_offsets[n];
  }
  rd_kafka_assign(client, partitions);
  return next_offsets;
}

// The schedule and the results of the command live, which all its threads share.
static struct {
  int group_count, member_count;
  // The number of the first scheduled record, and the number of scheduled records.
  long first, count;
  double rate;
  _Atomic double start;
  // The latency of each scheduled record in each group, in the order of the records.
  double *latencies;
  pthread_barrier_t connected;
} live;

// Returns the time at which a record is due. Latency counts from that time, so that
// it includes back-pressure.
static double get_due_time(long number) {
  return live.start + (number - live.first) / live.rate;
}

// Runs one member of one group of one topic. The argument is the index of this consumer.
static void *follow_records(void *argument) {
  long index = (long)argument;
  int member = index % live.member_count;
  int group = index / live.member_count % live.group_count;
  int topic_index = index / live.member_count / live.group_count;
  create_client(RD_KAFKA_CONSUMER, index / live.member_count);
  long *next_offsets = start_consumer(topic_index, member, live.member_count);
  long assigned_count = (partitions_per_topic - member - 1) / live.member_count + 1;
  for (int n = 0; n < assigned_count; n++) read_record(topic_index, next_offsets);
  pthread_barrier_wait(&live.connected);
  for (long n = 0; n < live.count / partition_count * assigned_count; n++) {
    long number = read_record(topic_index, next_offsets);
    double latency = now_seconds() - get_due_time(number);
    live.latencies[(number - live.first) * live.group_count + group] = latency;
  }
  return NULL;
}

// Sends a number of records, each when it is due.
static void send_on_schedule(long count) {
  for (long n = 0; n < count; n++) {
    double wait = get_due_time(sent_count) - now_seconds();
    if (wait > 0) usleep(wait * 1e6);
    rd_kafka_poll(get_writer(sent_count)->client, 0);
    send_record();
  }
}

static void measure_deliveries(void) {
  live.group_count = atoi(get_option("groups=", "1"));
  live.member_count = atoi(get_option("members=", "1"));
  live.rate = atof(get_option("rate=", "1000"));
  long warm_up_count = live.rate * atof(get_option("warm_up_seconds=", "0"));
  long count_min = warm_up_count + live.rate * atof(get_option("seconds=", "1"));
  // All partitions get the same number of records.
  live.count = (count_min / partition_count + 1) * partition_count;
  live.latencies = calloc(live.count * live.group_count, sizeof(double));
  start_producers();
  live.first = sent_count;

  int reader_count = topic_count * live.group_count * live.member_count;
  pthread_t readers[reader_count];
  pthread_barrier_init(&live.connected, NULL, reader_count + 1);
  for (long n = 0; n < reader_count; n++) {
    pthread_create(&readers[n], NULL, follow_records, (void *)n);
  }
  pthread_barrier_wait(&live.connected);

  live.start = now_seconds();
  send_on_schedule(warm_up_count);
  puts("started");
  fflush(stdout);
  long count = live.count - warm_up_count;
  send_on_schedule(count);
  finish_records();
  for (int n = 0; n < reader_count; n++) pthread_join(readers[n], NULL);

  double *latencies = live.latencies + warm_up_count * live.group_count;
  long total = count * live.group_count;
  double p50_ms = compute_median_ms(latencies, total);  // This sorts the latencies.
  printf("{\"count\":%ld,\"totalCount\":%ld,\"p50Ms\":%f,\"p99Ms\":%f}\n", count, sent_count,
         p50_ms, 1000 * latencies[total * 99 / 100]);
}

static void read_records(void) {
  long count = atol(get_option("count=", "0"));
  fill_pool(atoi(get_option("json=", "0")));
  long *next_offsets = start_consumer(0, 0, 1);
  double start = 0;
  for (long n = 0; n < count; n++) {
    read_record(0, next_offsets);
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
  topic_count = atol(get_option("topics=", "1"));
  partitions_per_topic = atol(get_option("partitions=", "1"));
  partition_count = topic_count * partitions_per_topic;
  writer_count = atol(get_option("writers=", "1"));
  existing_count = atol(get_option("existing=", "0"));
  value_bytes = atol(get_option("size=", "1024"));
  key_count = atol(get_option("keys=", "0"));
  if (value_bytes < DIGITS || value_bytes > POOL_BYTES) fail("start", "the size is out of range");
  if (writer_count < 1 || writer_count > partition_count) {
    fail("start", "each writer needs a partition");
  }
  create_client(strcmp(command, "read") == 0 ? RD_KAFKA_CONSUMER : RD_KAFKA_PRODUCER, 0);
  if (strcmp(command, "create") == 0) for_each_topic(create_topic);
  else if (strcmp(command, "delete") == 0) for_each_topic(delete_topic);
  else if (strcmp(command, "write") == 0) write_records();
  else if (strcmp(command, "ping") == 0) measure_latency();
  else if (strcmp(command, "commit") == 0) measure_commits();
  else if (strcmp(command, "paced") == 0) write_paced();
  else if (strcmp(command, "live") == 0) measure_deliveries();
  else if (strcmp(command, "read") == 0) read_records();
  else fail("start", "the command is unknown");
  fflush(stdout);
  _exit(0);
}
