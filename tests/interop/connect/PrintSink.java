import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.sink.SinkConnector;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;

/** A sink connector that prints the value of each record to the worker's standard output. */
public final class PrintSink extends SinkConnector {
  /** The only task of the connector. */
  public static final class PrintTask extends SinkTask {
    @Override
    public String version() {
      return "1";
    }

    @Override
    public void start(Map<String, String> settings) {}

    @Override
    public void put(Collection<SinkRecord> records) {
      for (var record : records) System.out.println("delivered " + record.value());
    }

    @Override
    public void stop() {}
  }

  @Override
  public String version() {
    return "1";
  }

  @Override
  public ConfigDef config() {
    return new ConfigDef();
  }

  @Override
  public void start(Map<String, String> settings) {}

  @Override
  public Class<PrintTask> taskClass() {
    return PrintTask.class;
  }

  @Override
  public List<Map<String, String>> taskConfigs(int taskCountMax) {
    return List.of(Map.of());
  }

  @Override
  public void stop() {}
}
