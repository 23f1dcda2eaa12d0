import java.io.IOException;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The client settings and the life cycle that the Java test programs share. */
public final class Harness {
  private static final String PREFIX = "client.";

  /** The body of a program or a thread. */
  public interface Task {
    void run() throws Exception;
  }

  /** Returns the test's connection settings, plus entries of the form KEY=VALUE. */
  public static Properties settings(String... entries) {
    var settings = new Properties();
    for (var name : System.getProperties().stringPropertyNames()) {
      if (name.startsWith(PREFIX)) {
        settings.put(name.substring(PREFIX.length()), System.getProperty(name));
      }
    }
    for (var entry : entries) {
      var pair = entry.split("=", 2);
      settings.put(pair[0], pair[1]);
    }
    return settings;
  }

  /** Returns a producer of strings. */
  public static KafkaProducer<String, String> producer(String... entries) {
    return new KafkaProducer<>(settings(entries), new StringSerializer(), new StringSerializer());
  }

  /** Returns a consumer of strings. */
  public static KafkaConsumer<String, String> consumer(String... entries) {
    return new KafkaConsumer<>(
        settings(entries), new StringDeserializer(), new StringDeserializer());
  }

  /** Runs a task and then exits, even if client threads are still running. */
  public static void runAndExit(Task task) {
    runOrFail(task);
    System.out.flush();
    Runtime.getRuntime().halt(0);
  }

  /** Runs a task on a new thread. The process fails if the task throws. */
  public static void spawn(Task task) {
    new Thread(() -> runOrFail(task)).start();
  }

  /** Blocks until the test closes the standard input. */
  public static void awaitEndOfInput() throws IOException {
    System.in.readAllBytes();
  }

  /** Prints an error, and exits with status 1. */
  public static void fail(Throwable error) {
    error.printStackTrace();
    Runtime.getRuntime().halt(1);
  }

  private static void runOrFail(Task task) {
    try {
      task.run();
    } catch (Throwable error) {
      fail(error);
    }
  }
}
