import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.regex.Pattern;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;

/** The Java client's copier. copier.ts describes its input and output. */
public final class Copier implements ConsumerRebalanceListener {
  private static final String PATTERN = "in-[0-9]+";

  public static void main(String[] args) {
    var commands = new LinkedBlockingQueue<String>();
    Harness.spawn(() -> new Scanner(System.in).useDelimiter("\n").forEachRemaining(commands::add));
    Harness.runAndExit(() -> {
      var producer = Harness.producer("transactional.id=java");
      producer.initTransactions();
      while (true) {
        var words = commands.take().split(" ");
        try (var consumer = subscribe(words[0], words[1])) {
          System.out.println("started");
          while (commands.isEmpty()) copyBatch(consumer, producer);
        }
      }
    });
  }

  private static KafkaConsumer<String, String> subscribe(String protocol, String membership) {
    var settings = new ArrayList<>(List.of(
        "group.id=copiers", "client.id=java", "group.protocol=" + protocol,
        "enable.auto.commit=false", "auto.offset.reset=earliest",
        "isolation.level=read_committed"));
    if (membership.equals("static")) settings.add("group.instance.id=java");
    var consumer = Harness.consumer(settings.toArray(String[]::new));
    if (protocol.equals("classic")) consumer.subscribe(Pattern.compile(PATTERN), new Copier());
    else consumer.subscribe(new SubscriptionPattern(PATTERN), new Copier());
    return consumer;
  }

  private static void copyBatch(
      KafkaConsumer<String, String> consumer, KafkaProducer<String, String> producer) {
    var records = consumer.poll(Duration.ofMillis(200));
    if (records.isEmpty()) return;
    producer.beginTransaction();
    try {
      for (var record : records) producer.send(new ProducerRecord<>("copies", record.value()));
      producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
      producer.commitTransaction();
    } catch (KafkaException error) {
      // After a fatal error, the abort throws too.
      error.printStackTrace();
      producer.abortTransaction();
      for (var partition : records.partitions()) {
        consumer.seek(partition, records.records(partition).get(0).offset());
      }
    }
  }

  @Override
  public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
    for (var partition : partitions) System.out.println("assigned " + partition);
  }

  @Override
  public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
    for (var partition : partitions) System.out.println("revoked " + partition);
  }

  @Override
  public void onPartitionsLost(Collection<TopicPartition> partitions) {
    for (var partition : partitions) System.out.println("lost " + partition);
  }
}
