import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.CloseOptions.GroupMembershipOperation;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/**
 * Counts numbers by their last digit with Kafka Streams, and writes "NUMBER COUNT" for each.
 * Its arguments are the input topic, the output topic and a directory for its state.
 */
public final class StreamsCounter {
  public static void main(String[] args) {
    Harness.runAndExit(() -> run(args[0], args[1], args[2]));
  }

  private static void run(String input, String output, String directory) throws Exception {
    var text = Serdes.String();
    var builder = new StreamsBuilder();
    builder.stream(input, Consumed.with(text, text))
        .groupBy((key, number) -> number.substring(number.length() - 1), Grouped.with(text, text))
        .aggregate(
            () -> "none 0",
            (digit, number, last) -> number + " " + (Integer.parseInt(last.split(" ")[1]) + 1),
            Materialized.with(text, text))
        .toStream()
        .to(output, Produced.with(text, text));
    var settings = Harness.settings(
        "application.id=" + output,
        "processing.guarantee=exactly_once_v2",
        "state.dir=" + directory,
        // The cache would merge the updates of a key.
        "statestore.cache.max.bytes=0");
    var streams = new KafkaStreams(builder.build(), settings);
    streams.setUncaughtExceptionHandler(error -> {
      Harness.fail(error);
      return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
    });
    streams.start();
    Harness.awaitEndOfInput();
    // A successor would otherwise wait until the session expires.
    streams.close(CloseOptions.groupMembershipOperation(GroupMembershipOperation.LEAVE_GROUP));
  }
}
