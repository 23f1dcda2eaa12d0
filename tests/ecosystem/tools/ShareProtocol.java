import java.time.Duration;
import java.util.List;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Polls with a share consumer until it throws. */
public final class ShareProtocol {
  public static void main(String[] args) {
    var strings = new StringDeserializer();
    try (var consumer = new KafkaShareConsumer<>(Harness.settings("group.id=share"), strings, strings)) {
      consumer.subscribe(List.of("orders"));
      while (true) consumer.poll(Duration.ofMillis(100));
    }
  }
}
