import java.time.Duration;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * A producer and the share group "workers" on the topic "jobs". For each line of input, it writes
 * that number of records, and prints a line when it has decided the outcome of all. It fails if the
 * acceptance of a record is confirmed twice.
 *
 * <p>The key of a record is its number. Those that are multiples of the argument become dead.
 */
public final class ShareMonth {
  private static final String VALUE = "x".repeat(100);
  private static final int MEMBERS = 4;
  /** The records after which a member is replaced. One member is never replaced. */
  private static final int MEMBER_RECORDS = 50_000;
  private static final int RELEASE_PERIOD = 100;
  /** Kafka's default of share.delivery.count.limit. */
  private static final int DELIVERIES_MAX = 5;

  private static final BitSet decided = new BitSet();
  private static final BitSet confirmed = new BitSet();
  private static int deadPeriod;

  public static void main(String[] args) {
    deadPeriod = Integer.parseInt(args[0]);
    for (int n = 0; n < MEMBERS; n++) {
      long limit = n == 0 ? Long.MAX_VALUE : MEMBER_RECORDS;
      Harness.spawn(() -> {
        while (true) runMember(limit);
      });
    }
    Harness.runAndExit(ShareMonth::produce);
  }

  private static void produce() throws InterruptedException {
    var producer = Harness.producer();
    int next = 0;
    for (var input = new Scanner(System.in); input.hasNextLine(); ) {
      int first = next;
      for (int end = first + Integer.parseInt(input.nextLine()); next < end; next++) {
        producer.send(new ProducerRecord<>("jobs", "" + next, VALUE), (sent, error) -> {
          if (error != null) Harness.fail(error);
        });
      }
      while (findUndecided(first) < next) Thread.sleep(50);
      System.out.println(next);
    }
  }

  private static void runMember(long limit) {
    var settings = Harness.settings("group.id=workers", "share.acknowledgement.mode=explicit");
    var text = new StringDeserializer();
    try (var consumer = new KafkaShareConsumer<>(settings, text, text)) {
      consumer.subscribe(List.of("jobs"));
      for (long count = 0; count < limit; ) {
        var accepted = new ArrayList<ConsumerRecord<String, String>>();
        for (var record : consumer.poll(Duration.ofSeconds(1))) {
          var type = decide(record);
          consumer.acknowledge(record, type);
          if (type == AcknowledgeType.ACCEPT) accepted.add(record);
          count++;
        }
        consumer.commitSync().forEach((partition, error) -> {
          if (error.isEmpty()) confirm(accepted, partition.partition());
        });
      }
    }
  }

  /** Returns a record's acknowledgement. Half of the dead records run out of deliveries. */
  private static synchronized AcknowledgeType decide(ConsumerRecord<String, String> record) {
    if (!record.value().equals(VALUE)) throw new AssertionError("Altered: " + record);
    int n = Integer.parseInt(record.key());
    int deliveries = record.deliveryCount().orElseThrow();
    if (n % RELEASE_PERIOD == 1 && deliveries == 1) return AcknowledgeType.RELEASE;
    if (n % (2 * deadPeriod) == 0) {
      if (deliveries == DELIVERIES_MAX) decided.set(n);
      return AcknowledgeType.RELEASE;
    }
    decided.set(n);
    return n % deadPeriod == 0 ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT;
  }

  private static synchronized void confirm(
      List<ConsumerRecord<String, String>> records, int partition) {
    for (var record : records) {
      if (record.partition() != partition) continue;
      int n = Integer.parseInt(record.key());
      if (confirmed.get(n)) throw new AssertionError("Accepted twice: " + record);
      confirmed.set(n);
    }
  }

  private static synchronized int findUndecided(int first) {
    return decided.nextClearBit(first);
  }
}
