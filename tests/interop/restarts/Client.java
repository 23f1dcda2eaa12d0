import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;

/** The Java client of the restart scenario. client_driver.ts describes its protocol. */
public final class Client {
  public static void main(String[] args) {
    Harness.spawn(() -> consume(args[0]));
    Harness.runAndExit(() -> produce(args[0]));
  }

  private static void produce(String topic) {
    var producers = new HashMap<String, KafkaProducer<String, String>>();
    var input = new Scanner(System.in);
    while (input.hasNext()) {
      var id = input.next();
      var number = input.nextInt();
      if (id.equals("plain") || id.equals("idempotent")) {
        Harness.spawn(() -> stream(topic, id, number));
        continue;
      }
      var producer = producers.computeIfAbsent(id, Client::startProducer);
      producer.beginTransaction();
      producer.send(new ProducerRecord<>(topic, Integer.toString(number)));
      producer.sendOffsetsToTransaction(
          Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(0)),
          new ConsumerGroupMetadata(id));
      producer.commitTransaction();
      System.out.println("committed");
    }
  }

  private static void stream(String topic, String mode, int intervalMs) throws Exception {
    var producer = Harness.producer("enable.idempotence=" + mode.equals("idempotent"));
    for (var number = 0; ; number++) {
      var value = Integer.toString(number);
      producer.send(
          new ProducerRecord<>(topic + "-" + mode, value),
          (metadata, error) ->
              System.out.println(mode + " " + value + (error == null ? "" : " " + error)));
      Thread.sleep(intervalMs);
    }
  }

  private static KafkaProducer<String, String> startProducer(String id) {
    var producer = Harness.producer("transactional.id=" + id);
    producer.initTransactions();
    return producer;
  }

  private static void consume(String topic) {
    var consumer = Harness.consumer("group.id=" + topic, "auto.offset.reset=earliest");
    consumer.subscribe(List.of(topic));
    while (true) {
      var records = consumer.poll(Duration.ofSeconds(1));
      for (var record : records) System.out.println("read " + record.value());
      if (!records.isEmpty()) consumer.commitSync();
    }
  }
}
