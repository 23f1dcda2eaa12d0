import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Counts numbers by their last digit with Flink, and writes "NUMBER COUNT" for each. Its
 * arguments are the input topic, the output topic and a directory for its state.
 *
 * <p>With the further argument "savepoint", it injects no failure. It stops with a savepoint when
 * its standard input is closed, and the next run starts from that savepoint.
 */
public final class FlinkCounter {
  /** The counting operator. It can fail once, so that the sink must resume a transaction. */
  public static final class Count extends RichMapFunction<String, String>
      implements CheckpointListener {
    private final boolean injectsFailure;
    private boolean hasOutput;

    Count(boolean injectsFailure) {
      this.injectsFailure = injectsFailure;
    }

    @Override
    public String map(String number) throws Exception {
      var count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Integer.class));
      count.update(count.value() == null ? 1 : count.value() + 1);
      hasOutput = true;
      return number + " " + count.value();
    }

    @Override
    public void notifyCheckpointComplete(long checkpointId) {
      var isFirstAttempt = getRuntimeContext().getTaskInfo().getAttemptNumber() == 0;
      if (injectsFailure && hasOutput && isFirstAttempt) {
        throw new IllegalStateException("Injected failure");
      }
    }
  }

  public static void main(String[] args) {
    var usesSavepoint = args.length > 3 && args[3].equals("savepoint");
    Harness.runAndExit(() -> run(args[0], args[1], args[2], usesSavepoint));
  }

  private static void run(String input, String output, String directory, boolean usesSavepoint)
      throws Exception {
    var configuration = Configuration.fromMap(Map.of(
        "execution.checkpointing.interval", "2s",
        "execution.checkpointing.dir", "file://" + directory,
        "io.tmp.dirs", directory,
        "jobmanager.bind-host", "127.0.0.1",
        "rest.bind-address", "127.0.0.1",
        "rest.bind-port", "0",
        // Only the injected failure may restart the job.
        "restart-strategy.type", "fixed-delay",
        "restart-strategy.fixed-delay.attempts", usesSavepoint ? "0" : "1"));
    var savepointFile = Path.of(directory, "last-savepoint");
    if (Files.exists(savepointFile)) {
      configuration.setString("execution.state-recovery.path", Files.readString(savepointFile));
    }
    var source = KafkaSource.<String>builder()
        .setProperties(Harness.settings("group.id=" + output))
        .setTopics(input)
        .setValueOnlyDeserializer(new SimpleStringSchema())
        .build();
    var sink = KafkaSink.<String>builder()
        .setKafkaProducerConfig(Harness.settings())
        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
        .setTransactionalIdPrefix(output)
        .setRecordSerializer(KafkaRecordSerializationSchema.builder()
            .setTopic(output)
            .setValueSerializationSchema(new SimpleStringSchema())
            .build())
        .build();
    var environment = StreamExecutionEnvironment.createLocalEnvironment(1, configuration);
    environment.fromSource(source, WatermarkStrategy.noWatermarks(), input)
        .keyBy(number -> number.substring(number.length() - 1))
        .map(new Count(!usesSavepoint))
        .sinkTo(sink);
    var job = environment.executeAsync();
    Harness.spawn(() -> job.getJobExecutionResult().get());
    Harness.awaitEndOfInput();
    if (usesSavepoint) {
      var savepoint =
          job.stopWithSavepoint(false, "file://" + directory, SavepointFormatType.CANONICAL);
      Files.writeString(savepointFile, savepoint.get());
    }
  }
}
