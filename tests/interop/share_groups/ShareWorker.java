import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The Java client's worker. workers.ts describes its input and output. */
public final class ShareWorker {
  /** The time that the records of one poll take to process. */
  private static final int WORK_MS = 50;

  private static volatile boolean shouldHold;

  private final String group;
  private final KafkaShareConsumer<String, String> consumer;
  private final Set<String> renewed = new HashSet<>();

  public static void main(String[] args) {
    Harness.spawn(() -> new ShareWorker("implicit", "batch_optimized").runImplicit());
    Harness.spawn(() -> new ShareWorker("explicit", "record_limit").runExplicit());
    Harness.runAndExit(() -> {
      while (System.in.read() >= 0) shouldHold = true;
    });
  }

  private ShareWorker(String group, String acquireMode) {
    this.group = group;
    var settings = Harness.settings(
        "group.id=" + group, "share.acknowledgement.mode=" + group,
        "share.acquire.mode=" + acquireMode, "max.poll.records=10");
    consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of("jobs"));
  }

  /** Accepts all records with the next fetch. */
  private void runImplicit() throws InterruptedException {
    consumer.setAcknowledgementCommitCallback((offsets, error) -> {
      if (error != null) return;
      offsets.forEach((partition, all) ->
          all.forEach(offset -> report("confirmed", partition.partition() + ":" + offset, 0)));
    });
    while (true) {
      for (var record : poll()) report("accepted", idOf(record), 0);
    }
  }

  /** Acknowledges each record as its value says, in a request of its own for each poll. */
  private void runExplicit() throws InterruptedException {
    while (true) {
      var accepted = new HashMap<String, Integer>();
      var records = poll();
      for (var record : records) {
        var type = decide(record);
        consumer.acknowledge(record, type);
        if (type != AcknowledgeType.ACCEPT) continue;
        accepted.put(idOf(record), record.partition());
        report("accepted", idOf(record), 0);
      }
      if (records.isEmpty()) continue;
      consumer.commitSync().forEach((partition, error) -> accepted.forEach((id, index) -> {
        if (error.isEmpty() && index == partition.partition()) report("confirmed", id, 0);
      }));
    }
  }

  private AcknowledgeType decide(ConsumerRecord<String, String> record) {
    boolean isFirst = record.deliveryCount().orElseThrow() == 1;
    return switch (record.value()) {
      case "reject" -> AcknowledgeType.REJECT;
      case "release-always" -> AcknowledgeType.RELEASE;
      case "release-once" -> isFirst ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
      case "renew" -> renewed.add(idOf(record)) ? AcknowledgeType.RENEW : AcknowledgeType.ACCEPT;
      default -> AcknowledgeType.ACCEPT;
    };
  }

  private ConsumerRecords<String, String> poll() throws InterruptedException {
    var records = consumer.poll(Duration.ofSeconds(1));
    if (records.isEmpty()) return records;
    for (var record : records) {
      report("delivered", idOf(record), record.deliveryCount().orElseThrow());
    }
    if (shouldHold) {
      for (var record : records) report("held", idOf(record), 0);
      Thread.sleep(Long.MAX_VALUE);
    }
    Thread.sleep(WORK_MS);
    return records;
  }

  private void report(String event, String id, int deliveryCount) {
    System.out.println(
        event + " " + group + " " + id + " " + System.currentTimeMillis() + " " + deliveryCount);
  }

  private static String idOf(ConsumerRecord<?, ?> record) {
    return record.partition() + ":" + record.offset();
  }
}
