import java.time.Duration;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.CyclicBarrier;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Measures share consumers with default settings. It prints the records per second of each command:
 *
 * <ul>
 *   <li>{@code write ADDRESS TOPIC COUNT} writes a backlog.
 *   <li>{@code accept ADDRESS TOPIC COUNT GROUP CONSUMERS} consumes until the broker has confirmed
 *       COUNT acceptances. The clock starts when every consumer has received records, so joins are
 *       not measured.
 *   <li>{@code reject ADDRESS TOPIC COUNT GROUP CONSUMERS} does the same, but rejects each record.
 * </ul>
 */
public final class ShareLoad {
  private static final Duration POLL_TIMEOUT = Duration.ofMillis(100);
  private static final int VALUE_BYTES = 1024;

  private final Map<Integer, BitSet> confirmed = new HashMap<>();
  private final int targetCount;
  private final boolean rejects;
  private int count;
  private int startCount;
  private long startNanos;
  private volatile double rate;

  public static void main(String[] args) {
    Harness.runAndExit(() -> {
      for (var input = new Scanner(System.in); input.hasNextLine(); ) {
        var words = input.nextLine().split(" ");
        int count = Integer.parseInt(words[3]);
        System.out.println(words[0].equals("write")
            ? write(words[1], words[2], count)
            : new ShareLoad(words[0], count)
                .measure(words[1], words[2], words[4], Integer.parseInt(words[5])));
      }
    });
  }

  private static double write(String address, String topic, int count) {
    var settings = Harness.settings("bootstrap.servers=" + address);
    var bytes = new ByteArraySerializer();
    var value = new byte[VALUE_BYTES];
    new Random(1).nextBytes(value);
    long startNanos = System.nanoTime();
    try (var producer = new KafkaProducer<>(settings, bytes, bytes)) {
      int partitionCount = producer.partitionsFor(topic).size();
      for (int n = 0; n < count; n++) {
        producer.send(new ProducerRecord<>(topic, n % partitionCount, null, value), (sent, error) -> {
          if (error != null) Harness.fail(error);
        });
      }
    }
    return count * 1e9 / (System.nanoTime() - startNanos);
  }

  private ShareLoad(String command, int targetCount) {
    this.rejects = command.equals("reject");
    this.targetCount = targetCount;
  }

  private double measure(String address, String topic, String group, int consumerCount)
      throws InterruptedException {
    var barrier = new CyclicBarrier(consumerCount, this::startClock);
    var threads = new ArrayList<Thread>();
    while (threads.size() < consumerCount) {
      var thread = new Thread(() -> consume(address, topic, group, barrier));
      thread.start();
      threads.add(thread);
    }
    for (var thread : threads) thread.join();
    return rate;
  }

  private void consume(String address, String topic, String group, CyclicBarrier barrier) {
    var settings = Harness.settings("bootstrap.servers=" + address, "group.id=" + group);
    if (rejects) settings.put("share.acknowledgement.mode", "explicit");
    var bytes = new ByteArrayDeserializer();
    try (var consumer = new KafkaShareConsumer<>(settings, bytes, bytes)) {
      consumer.setAcknowledgementCommitCallback(this::confirm);
      consumer.subscribe(List.of(topic));
      while (poll(consumer).isEmpty()) continue;
      consumer.commitSync();
      barrier.await();
      while (rate == 0) {
        for (var record : poll(consumer)) {
          if (record.value().length != VALUE_BYTES) throw new AssertionError("Altered: " + record);
        }
      }
    } catch (Throwable error) {
      Harness.fail(error);
    }
  }

  /** Returns the next records. Unless they are rejected, the next poll accepts them. */
  private ConsumerRecords<byte[], byte[]> poll(KafkaShareConsumer<byte[], byte[]> consumer) {
    var records = consumer.poll(POLL_TIMEOUT);
    if (rejects) records.forEach(record -> consumer.acknowledge(record, AcknowledgeType.REJECT));
    return records;
  }

  private synchronized void startClock() {
    if (count > targetCount / 2) throw new AssertionError("The backlog is too small");
    startCount = count;
    startNanos = System.nanoTime();
  }

  private synchronized void confirm(Map<TopicIdPartition, Set<Long>> offsets, Exception error) {
    if (rate > 0) return;
    if (error != null) Harness.fail(error);
    offsets.forEach((partition, all) -> {
      var seen = confirmed.computeIfAbsent(partition.partition(), index -> new BitSet());
      for (long offset : all) {
        if (seen.get((int) offset)) Harness.fail(new AssertionError("Acknowledged twice: " + offset));
        seen.set((int) offset);
      }
      count += all.size();
    });
    if (startNanos != 0 && count >= targetCount) {
      rate = (count - startCount) * 1e9 / (System.nanoTime() - startNanos);
    }
  }
}
