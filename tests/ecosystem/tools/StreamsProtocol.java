import java.util.concurrent.CompletableFuture;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

/** Starts Kafka Streams with the streams protocol, and throws the error that stops it. */
public final class StreamsProtocol {
  public static void main(String[] args) throws Throwable {
    var serde = "org.apache.kafka.common.serialization.Serdes$StringSerde";
    var settings = Harness.settings(
        "application.id=streams", "group.protocol=streams", "state.dir=" + args[0],
        "default.key.serde=" + serde, "default.value.serde=" + serde);
    var builder = new StreamsBuilder();
    builder.stream("orders").foreach((key, value) -> {});
    var failure = new CompletableFuture<Throwable>();
    try (var streams = new KafkaStreams(builder.build(), settings)) {
      streams.setUncaughtExceptionHandler(error -> {
        failure.complete(error);
        return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
      });
      streams.start();
      throw failure.get();
    }
  }
}
